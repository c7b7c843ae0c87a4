package connections

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/workload"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
	"kvnet/model"
)

const (
	// settleTime is what a change, a gateway's death or its return may take.
	settleTime = time.Minute
	// otherNetwork is the router's second network.
	otherNetwork = "other"
	externalVLAN = 100
)

// vm is a VM in one of the router's networks.
type vm struct {
	cluster.VM
	worker, network string
}

// The first four VMs are members of the balancer at times.
var vms = []vm{
	{cluster.VM{Name: "m1", MAC: "fa:16:3e:00:00:11", IP: "192.168.10.11"}, "w1", cluster.Network},
	{cluster.VM{Name: "m2", MAC: "fa:16:3e:00:00:12", IP: "192.168.10.12"}, "w2", cluster.Network},
	{cluster.VM{Name: "m3", MAC: "fa:16:3e:00:00:13", IP: "192.168.10.13"}, "w1", cluster.Network},
	{cluster.VM{Name: "m4", MAC: "fa:16:3e:00:00:14", IP: "192.168.10.14"}, "w2", cluster.Network},
	{cluster.VM{Name: "near", MAC: "fa:16:3e:00:00:15", IP: "192.168.10.15"}, "w1", cluster.Network},
	{cluster.VM{Name: "far", MAC: "fa:16:3e:00:00:21", IP: "192.168.20.21"}, "w2", otherNetwork},
}

// world is a lab with two gateways, in which a router translates addresses and a balancer
// has a floating IP.
type world struct {
	*harness.Flat
	t        *testing.T
	ctx      context.Context
	services *workload.Services
	// ways are all ways of connections. The first one leads from the VMs to a machine
	// outside.
	ways []way
}

// The layouts of a world.
var (
	dedicatedGateways = lab.FlatConfig{Workers: 2, Gateways: 2}
	// The VMs' workers are the gateways, so every path has local and remote ends.
	combinedNodes = lab.FlatConfig{Workers: 2, Combined: 2}
)

// newWorld builds the lab with internal networks of a type, for a server of its own.
func newWorld(t *testing.T, c lab.FlatConfig, networkType model.NetworkType, binary func() (string, error)) *world {
	t.Helper()
	w := &world{t: t, ctx: harness.Context(t, ovs.Patience(time.Hour)), services: workload.NewServices()}
	t.Cleanup(w.services.Close)
	external := testbed.Network{ID: "ext", CIDR: testbed.External.CIDR}
	if networkType == model.NetworkVLAN {
		c.ExternalVLAN, external.Type, external.Segment = externalVLAN, networkType, externalVLAN
	}
	w.Flat = harness.StartFlat(t, w.ctx, c, harness.Options{ManageBridges: true, Binary: binary})
	w.Create(w.ctx, "network", external.Body())
	for i, n := range []testbed.Network{{ID: cluster.Network, CIDR: "192.168.10.0/24"}, {ID: otherNetwork, CIDR: "192.168.20.0/24"}} {
		if networkType != model.NetworkFLAT {
			n.Type, n.Segment = networkType, uint32(externalVLAN+1+i)
		}
		w.Create(w.ctx, "network", n.Body())
		for _, v := range vms {
			if v.network == n.ID {
				w.start(v, n)
			}
		}
	}
	before := w.rules()
	router := cluster.RouterBody()
	router["internal"] = []string{cluster.Network, otherNetwork}
	w.Create(w.ctx, "router", router)
	w.Create(w.ctx, "loadbalancer", cluster.BalancerBody(vms[0].IP, vms[1].IP, vms[2].IP))
	w.Create(w.ctx, "floating-ip", cluster.FloatingIPBody("web-fip", cluster.BalancerIP, cluster.VIP))
	w.settled(before, time.Second)
	w.findWays()
	return w
}

// start plugs a VM in, writes its port, and has it serve what the balancer does.
func (w *world) start(v vm, n testbed.Network) {
	w.t.Helper()
	w.PlugVM(w.ctx, v.worker, n.Bridge(), n.Guest(v.Name, v.MAC, v.IP))
	w.Create(w.ctx, "port", testbed.PortBody(v.Name, n.ID, v.MAC, v.IP, v.worker))
	w.serve(v.Name, netip.MustParseAddrPort(v.IP+":80"))
}

func (w *world) serve(host string, at netip.AddrPort) {
	w.t.Helper()
	if err := w.services.Serve(w.Host(host).NS, at); err != nil {
		w.t.Fatal(err)
	}
}

// findWays has a machine outside serve, and lists who can speak to whom.
func (w *world) findWays() {
	w.t.Helper()
	outside := netip.MustParseAddrPort(lab.InternetIP + ":443")
	w.serve(lab.External, outside)
	var all []*netns.NS
	for _, v := range vms {
		all = append(all, w.Host(v.Name).NS)
	}
	vip := netip.MustParseAddrPort(cluster.VIP + ":80")
	w.ways = []way{
		{name: "SNAT", clients: all, service: outside, serverOutside: true},
		{name: "floating IP", clients: []*netns.NS{w.Host(lab.External).NS}, service: netip.MustParseAddrPort(cluster.BalancerIP + ":80"), clientOutside: true},
		{name: "VIP, other network", clients: []*netns.NS{w.Host("far").NS}, service: vip},
		{name: "VIP, same network", clients: []*netns.NS{w.Host("near").NS}, service: vip},
	}
}

// setMembers gives the balancer other members.
func (w *world) setMembers(members ...vm) error {
	var addresses []string
	for _, v := range members {
		addresses = append(addresses, v.IP)
	}
	return w.Write(w.ctx, http.MethodPut, server.ObjectPath("loadbalancer", cluster.Balancer), cluster.BalancerBody(addresses...))
}

// gateway is the node that serves the router, and the other one.
func (w *world) gateway() (serves, other string) {
	w.t.Helper()
	r, err := w.Router(w.ctx, cluster.Router)
	if err != nil {
		w.t.Fatal(err)
	}
	others := slices.DeleteFunc(slices.Clone(w.GatewayNodes()), func(g string) bool { return g == r.Gateway })
	if len(others) != 1 {
		w.t.Fatalf("the router's gateway is %q, none of %v", r.Gateway, w.GatewayNodes())
	}
	return r.Gateway, others[0]
}

// move has another gateway serve the router.
func (w *world) move(to string) error {
	router := cluster.RouterBody()
	router["internal"], router["gateway"] = []string{cluster.Network, otherNetwork}, to
	return w.Write(w.ctx, http.MethodPut, server.ObjectPath("router", cluster.Router), router)
}

// rules are the rules and groups of all gateways.
func (w *world) rules() string {
	w.t.Helper()
	var lines []string
	// A switch may close a connection in which it is asked while its ports change.
	harness.Eventually(w.t, ovs.Patience(settleTime), "the rules of the gateways", func() error {
		lines = nil
		for _, g := range w.GatewayNodes() {
			flows, err := w.Node(g).Flows(w.ctx, w.GatewayBridge(g))
			if err != nil {
				return err
			}
			for _, f := range slices.DeleteFunc(flows, cluster.IsNeighbour) {
				lines = append(lines, g+" "+f.String())
			}
			groups, err := w.Node(g).Groups(w.ctx, w.GatewayBridge(g))
			if err != nil {
				return err
			}
			for _, x := range groups {
				lines = append(lines, fmt.Sprint(g, " ", x))
			}
		}
		return nil
	})
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// settled waits until the gateways have other rules than before, and then the same ones for
// a while.
func (w *world) settled(before string, while time.Duration) {
	w.t.Helper()
	last, since := before, time.Now()
	harness.Eventually(w.t, ovs.Patience(settleTime), "other rules on the gateways", func() error {
		if now := w.rules(); now != last {
			last, since = now, time.Now()
		}
		if last == before {
			return errors.New("they are as before")
		}
		if time.Since(since) < while {
			return errors.New("they still change")
		}
		return nil
	})
}
