package faults

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/southbound/flow"
)

type object = map[string]any

// tenantLab is a gateway and two workers with managed bridges. A VXLAN and a VLAN network share a router.
type tenantLab struct {
	*harness.Bare
	t     *testing.T
	ctx   context.Context
	vms   []*tenantVM
	paths []path
}

type tenantVM struct {
	*lab.Host
	ip             netip.Addr
	worker, bridge string
	bound          bool // by attached-mac; otherwise only the port's deviceId says where it is
}

// upgradeTenants replaces the server of a tenantLab under traffic. If packets are lost, lossy
// reports whether that also happens while nothing changes.
func upgradeTenants(t *testing.T, earlier string, upgrade func(*tenantLab)) (lossy bool, err error) {
	if isFirstRelease(earlier) {
		t.Skip("this release has no tunnel networks")
	}
	ctx := harness.Context(t, ovs.Patience(10*time.Minute))
	l := &tenantLab{t: t, ctx: ctx, Bare: harness.StartBare(t, ctx, lab.BareConfig{Gateways: 1, Workers: 2}, harness.Options{
		Binary: func() (string, error) { return earlier, nil }, SecurityGroups: server.Default,
	})}
	l.setUp()
	began := time.Now()
	lost, broken := l.underTraffic(func() { upgrade(l) })
	if took := time.Since(began); lost != nil && broken == nil {
		calm, _ := l.underTraffic(func() { l.must(pass(ctx, took)) })
		lossy = calm != nil
	}
	return lossy, errors.Join(lost, broken)
}

func (l *tenantLab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *tenantLab) eventually(what string, check func() error) {
	l.t.Helper()
	harness.Eventually(l.t, ovs.Patience(harness.Timeout), what, check)
}

func (l *tenantLab) create(kind string, body object) {
	l.t.Helper()
	l.Must(l.ctx, http.MethodPost, server.NetworkingPath+"/"+kind, body)
}

func networkBody(id, kind, subnet string) object {
	return object{
		"networkId": id, "name": id, "type": kind, "mtu": 1400, "cidr": subnet + ".0/24", "gatewayIp": subnet + ".1",
		"defaultRoute": true, "ipPool": object{"start": subnet + ".10", "end": subnet + ".200"},
	}
}

func (l *tenantLab) setUp() {
	l.WriteNodes(l.ctx)
	l.create("network", networkBody("external", "FLAT", "172.16.0"))
	l.addGroup()
	tunnel := l.addNetwork(1, "VXLAN", model.TenantBridge(101), 0)
	tagged := l.addNetwork(2, "VLAN", lab.BrInt, 102)
	l.create("router", object{
		"name": "r1", "mac": "fa:00:00:00:00:0a", "enableSnat": true, "internal": []string{"VXLAN", "VLAN"},
		"external": object{"ip": "172.16.0.100", "network": "external"}, "peerRouter": object{"ip": lab.PeerIP},
	})
	l.addPaths(1, "VXLAN", tunnel, tagged)
	l.addPaths(2, "VLAN", tagged, tunnel)
}

// addGroup creates a group that admits only requests, so that every response depends on conntrack.
func (l *tenantLab) addGroup() {
	var rules []object
	for _, peer := range []object{
		{"direction": "egress"},
		{"direction": "ingress", "remoteGroupId": "web"},
		{"direction": "ingress", "remoteIpPrefix": "172.16.0.0/24"},
		{"direction": "ingress", "remoteIpPrefix": "10.1.0.1/32"}, // a balancer's source for clients in its network
		{"direction": "ingress", "remoteIpPrefix": "10.2.0.1/32"},
	} {
		for _, rule := range []object{{"protocol": "icmp"}, tcpPorts()} {
			maps.Copy(rule, peer)
			rule["id"], rule["securityGroupId"] = fmt.Sprint("web-", len(rules)), "web"
			rules = append(rules, rule)
		}
	}
	l.create("security-group", object{"id": "web", "name": "web", "rules": rules})
}

func tcpPorts() object {
	return object{"protocol": "tcp", "portRangeMin": portBusy, "portRangeMax": portServerFirst}
}

// networkVMs are the VMs of one network. The digit is that of the worker.
type networkVMs struct{ bound1, other1, unbound1, bound2, unbound2 *tenantVM }

// addNetwork creates the network 10.number.0.0/24 with its VMs.
func (l *tenantLab) addNetwork(number int, kind, bridge string, tag uint16) networkVMs {
	subnet := fmt.Sprintf("10.%d.0", number)
	body := networkBody(kind, kind, subnet)
	body["segmentId"] = fmt.Sprint(100 + number)
	l.create("network", body)
	add := func(role, worker string, bound bool) *tenantVM {
		last := 11 + len(l.vms)
		vm := &tenantVM{ip: netip.MustParseAddr(fmt.Sprintf("%s.%d", subnet, last)), worker: worker, bridge: bridge, bound: bound}
		c := lab.HostConfig{
			Name: strings.ToLower(kind[:2]) + "-" + role, MAC: fmt.Sprintf("fa:16:3e:00:00:%02d", last),
			Address: vm.ip.String() + "/24", Gateway: subnet + ".1", VLAN: tag, MTU: 1400,
		}
		port := object{"vmName": c.Name, "networkId": kind, "macAddress": c.MAC, "ipAddress": vm.ip, "securityGroups": []string{"web"}}
		if bound {
			c.InterfaceID = "default/" + c.Name + "/eth0"
		} else {
			port["deviceId"] = lab.BridgeDPID(worker, lab.BrInt).String()
		}
		l.eventually(worker+" has "+bridge, func() error { return l.Node(worker).Vsctl(l.ctx, "br-exists", bridge) })
		var err error
		vm.Host, err = l.AddHost(l.ctx, l.Node(worker), bridge, c)
		l.must(err)
		l.create("port", port)
		l.vms = append(l.vms, vm)
		return vm
	}
	w1, w2 := lab.Worker(1), lab.Worker(2)
	return networkVMs{add("b1", w1, true), add("o1", w1, true), add("u1", w1, false), add("b2", w2, true), add("u2", w2, false)}
}

// addPaths gives a network a floating IP and a balancer, and lists the paths that begin or end in it.
func (l *tenantLab) addPaths(number int, network string, n, routed networkVMs) {
	floatingIP := func(last byte, fixed netip.Addr, vmName string) netip.Addr {
		ip := netip.AddrFrom4([4]byte{172, 16, 0, last + byte(number)})
		body := object{"id": ip.String(), "routerName": "r1", "networkName": "external", "floatingIp": ip, "fixedIp": fixed}
		if vmName != "" {
			body["vmName"] = vmName
		}
		l.create("floating-ip", body)
		return ip
	}
	vip := netip.AddrFrom4([4]byte{10, byte(number), 0, 250})
	l.create("loadbalancer", object{
		"name": network, "vip": vip, "networkId": network, "members": []netip.Addr{n.other1.ip, n.unbound2.ip},
		"rules": []object{tcpPorts(), {"protocol": "ICMP"}},
	})
	outside, internet := l.Lab.Host(lab.External), netip.MustParseAddr(lab.InternetIP)
	for _, pair := range [][2]*tenantVM{
		{n.bound1, n.other1}, {n.bound1, n.unbound1}, {n.unbound1, n.other1},
		{n.bound1, n.bound2}, {n.unbound1, n.unbound2}, {n.bound2, n.unbound1},
		{n.bound1, routed.unbound2}, {n.unbound1, routed.bound1},
	} {
		l.paths = append(l.paths, path{pair[0].Host, pair[1].ip, pair[1].Name})
	}
	l.paths = append(l.paths,
		path{n.bound1.Host, internet, "the outside"},
		path{n.unbound2.Host, internet, "the outside"},
		path{outside, floatingIP(150, n.bound2.ip, n.bound2.Name), "the floating IP of " + n.bound2.Name},
		path{outside, floatingIP(160, vip, ""), "the balancer of " + network},
		path{n.bound1.Host, vip, "the balancer of " + network})
}

// upgrade replaces the server, and waits until the switches hold its final rules.
func (l *tenantLab) upgrade() {
	l.must(l.Stop())
	l.startCurrent()
	l.waitUpgraded()
}

// upgradeWithLateBindings keeps the workers' databases from the new server until it has replaced the
// rules, so that the bridges are learning bridges first. In upgrade that depends on timing.
func (l *tenantLab) upgradeWithLateBindings() {
	l.must(l.Stop())
	listeners := map[string]string{}
	for _, worker := range l.Workers {
		target, err := l.Node(worker).Shell(l.ctx, "ovs-vsctl get-manager")
		l.must(err)
		listeners[worker] = strings.TrimSpace(target)
		l.must(l.Node(worker).Vsctl(l.ctx, "--no-wait", "del-manager"))
	}
	l.startCurrent()
	for _, worker := range l.Workers {
		l.eventually(worker+" has the new pipeline", func() error {
			rules, err := l.Node(worker).Flows(l.ctx, lab.BrInt)
			if err == nil && slices.ContainsFunc(rules, func(r ovs.Flow) bool { return r.Table == int(flow.TableACLIngress) }) {
				err = errors.New("br-int has rules of the earlier one")
			}
			return err
		})
	}
	for _, worker := range l.Workers {
		l.must(l.Node(worker).Vsctl(l.ctx, "--no-wait", "set-manager", listeners[worker]))
	}
	l.waitUpgraded()
}

func (l *tenantLab) startCurrent() {
	var err error
	l.Binary, err = server.Binary()
	l.must(err)
	l.must(l.Start(l.ctx))
}

func (l *tenantLab) waitUpgraded() {
	l.eventually("the ports are bound", l.checkBindings)
	l.waitInstalled()
}

// checkBindings checks on the switches that bound ports are classified by their interface, and that
// no bridge with VMs uses NORMAL.
func (l *tenantLab) checkBindings() error {
	dumps := map[[2]string]string{}
	for _, vm := range l.vms {
		key := [2]string{vm.worker, vm.bridge}
		if _, ok := dumps[key]; !ok {
			dump, err := l.Node(vm.worker).Ofctl(l.ctx, []string{"--names"}, "dump-flows", vm.bridge)
			if err != nil {
				return err
			}
			dumps[key] = strings.ReplaceAll(dump, `"`, "")
		}
		if strings.Contains(dumps[key], "NORMAL") {
			return fmt.Errorf("%s of %s uses NORMAL", vm.bridge, vm.worker)
		}
		next := flow.TableClassifyMAC
		if vm.bound {
			next = flow.TablePortSecurity
		}
		if !regexp.MustCompile(fmt.Sprintf(`(?m)table=0,.*in_port=%s .*goto_table:%d$`, vm.Tap, next)).MatchString(dumps[key]) {
			return fmt.Errorf("%s of %s does not send frames of %s to table %d", vm.bridge, vm.worker, vm.Name, next)
		}
	}
	return nil
}

// waitInstalled waits until the nodes are COMPLETE, and packets follow all rules that the server wants.
func (l *tenantLab) waitInstalled() {
	nodes := slices.Concat(l.Gateways, l.Workers)
	for _, node := range nodes {
		l.WaitNode(l.ctx, node, "COMPLETE", "")
	}
	l.eventually("all rules are installed", func() error {
		flows, waiting, err := l.Flows(l.ctx, "", "")
		if i := slices.IndexFunc(flows, func(f server.Flow) bool { return f.State != "installed" }); i >= 0 {
			return fmt.Errorf("%+v", flows[i])
		}
		if len(waiting) > 0 {
			return fmt.Errorf("%+v", waiting)
		}
		return err
	})
	for _, node := range nodes {
		l.must(l.Node(node).WaitRevalidated(l.ctx))
	}
}
