package backend

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
)

// writers is the number of concurrent requests in a batch. The REST API has no batch request.
const writers = 8

type object = map[string]any

type kvnet struct {
	server *server.Server
	// internal holds the networks of each router, because a PUT replaces the list.
	internal map[tenant][]string
}

// StartKvnet starts a server, which stops with the lab, and registers the nodes.
func StartKvnet(ctx context.Context, l *lab.Bare, binary string) (Backend, error) {
	s, err := server.New(server.Config{
		Binary: binary, Dir: filepath.Join(l.Dir, "server"), Name: "bench", ManageBridges: true, SecurityGroups: server.Default,
		Args: []string{"--datapath-type=netdev"}, NS: l.ServerNS, Host: "127.0.0.1",
	})
	if err != nil {
		return nil, err
	}
	s.OpenFlow = "0.0.0.0:6653" // switches connect from the management network
	l.OnClose(func() error { return errors.Join(s.Stop(), s.CheckLog()) })
	if err := s.Start(ctx); err != nil {
		return nil, err
	}
	k := &kvnet{s, map[tenant][]string{}}
	if err := k.addNodes(ctx, l); err != nil {
		return nil, err
	}
	return k, k.post(ctx, "network", object{
		"networkId": "external", "name": "external", "type": "FLAT", "mtu": 1500, "cidr": "172.16.0.0/24", "gatewayIp": lab.PeerIP,
		"defaultRoute": true, "ipPool": object{"start": "172.16.0.10", "end": "172.16.0.250"},
	})
}

func (k *kvnet) addNodes(ctx context.Context, l *lab.Bare) error {
	body := l.NodeBody()
	for i := range body.Nodes {
		// The only physical network is the gateway's external one, as for OVN.
		body.Nodes[i].PhysIntfs = body.Nodes[i].PhysIntfs[1:]
	}
	absent := body.Nodes[len(body.Nodes)-1]
	absent.Hostname, absent.ManagementIP, absent.DataIP = Absent, "192.0.2.13", absentDataIP
	absent.IntegrationBridge, absent.TunnelBridge = lab.BridgeDPID(Absent, lab.BrInt).String(), lab.BridgeDPID(Absent, lab.BrTun).String()
	body.Nodes = append(body.Nodes, absent)
	if err := k.server.Write(ctx, http.MethodPost, server.NodePath, body); err != nil {
		return err
	}
	for _, name := range slices.Concat(l.Gateways, l.Workers) {
		for {
			node, err := k.server.ReadNode(ctx, name)
			if err != nil {
				return fmt.Errorf("wait until %s is COMPLETE: %w", name, err)
			}
			if node.State == string(model.NodeComplete) {
				break
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
	return nil
}

// post creates objects of one kind concurrently.
func (k *kvnet) post(ctx context.Context, kind string, bodies ...object) error {
	var wg sync.WaitGroup
	errs := make([]error, min(writers, len(bodies)))
	for w := range errs {
		wg.Go(func() {
			for i := w; i < len(bodies) && errs[w] == nil; i += writers {
				errs[w] = k.server.Write(ctx, http.MethodPost, server.NetworkingPath+"/"+kind, bodies[i])
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (k *kvnet) Create(ctx context.Context, o Objects) error {
	if err := k.createNetworks(ctx, o.Networks); err != nil {
		return err
	}
	var ports []object
	for _, p := range o.Ports {
		ports = append(ports, object{
			"vmName": p.Name(), "networkId": p.Network.name(), "macAddress": p.MAC(), "ipAddress": p.IP(),
			"securityGroups": []string{p.Network.tenant().group()}, "deviceId": lab.BridgeDPID(p.Worker, lab.BrInt).String(),
		})
	}
	if err := k.post(ctx, "port", ports...); err != nil {
		return err
	}
	if p := o.Floating; p != nil {
		if err := k.post(ctx, "floating-ip", object{
			"id": "fip", "routerName": p.Network.tenant().router(), "networkName": "external",
			"floatingIp": FloatingIP, "fixedIp": p.IP(), "vmName": p.Name(),
		}); err != nil {
			return err
		}
	}
	if o.Member != nil {
		return k.post(ctx, "loadbalancer", balancerBody(*o.Member))
	}
	return nil
}

func (k *kvnet) createNetworks(ctx context.Context, networks []Network) error {
	var groups, bodies, routers []object
	changed := map[tenant]bool{} // true: the tenant is new
	for _, n := range networks {
		t := n.tenant()
		changed[t] = changed[t] || n.first()
		k.internal[t] = append(k.internal[t], n.name())
		bodies = append(bodies, object{
			"networkId": n.name(), "name": n.name(), "type": "GENEVE", "segmentId": strconv.Itoa(1000 + int(n)), "dedicatedBridge": false,
			"mtu": MTU, "cidr": n.cidr(), "gatewayIp": n.gatewayIP(), "defaultRoute": true,
			"ipPool": object{"start": n.address(10), "end": n.address(10 + MaxPortsPerNetwork)},
		})
	}
	if err := k.post(ctx, "network", bodies...); err != nil {
		return err
	}
	for t, isNew := range changed {
		router := object{
			"name": t.router(), "mac": t.mac(), "enableSnat": true, "internal": k.internal[t],
			"external": object{"ip": t.snatIP(), "network": "external"}, "peerRouter": object{"ip": lab.PeerIP, "mac": lab.PeerMAC},
		}
		if isNew {
			groups, routers = append(groups, groupBody(t.group())), append(routers, router)
		} else if err := k.server.Write(ctx, http.MethodPut, server.ObjectPath("router", t.router()), router); err != nil {
			return err
		}
	}
	if err := k.post(ctx, "security-group", groups...); err != nil {
		return err
	}
	return k.post(ctx, "router", routers...)
}

func (k *kvnet) SetMember(ctx context.Context, member Port) error {
	return k.server.Write(ctx, http.MethodPut, server.ObjectPath("loadbalancer", "web"), balancerBody(member))
}

func groupBody(id string) object {
	rules := []object{
		{"direction": "egress"},
		{"direction": "ingress", "remoteGroupId": id},
		{"direction": "ingress", "protocol": "TCP", "portRangeMin": ServicePort, "portRangeMax": ServicePort},
	}
	for i, r := range rules {
		r["id"], r["securityGroupId"] = fmt.Sprintf("%s-%d", id, i), id
	}
	return object{"id": id, "name": id, "rules": rules}
}

func balancerBody(member Port) object {
	return object{
		"name": "web", "vip": VIP, "networkId": vipNetwork.name(), "members": []string{member.IP().String()},
		"rules": []object{{"protocol": "TCP", "portRangeMin": ServicePort, "portRangeMax": ServicePort}},
	}
}
