package faults

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/southbound/flow"
)

type object = map[string]any

// tenantLab is a gateway and two workers with managed bridges. A VXLAN and a VLAN network share a router.
type tenantLab struct {
	*testsite.Site
	vms   []*tenantVM
	paths []path
	// tolerated is how many pings a path may lose.
	tolerated int
}

type tenantVM struct {
	*lab.Host
	ip             netip.Addr
	worker, bridge string
	bound          bool // by attached-mac; otherwise only the port's deviceId says where it is
}

// newTenantLab starts a tenantLab with the server of an earlier release.
func newTenantLab(t *testing.T, earlier string) *tenantLab {
	ctx := harness.Context(t, ovs.Patience(10*time.Minute))
	l := &tenantLab{Site: testsite.NewEmpty(t, ctx, lab.BareConfig{Gateways: 1, Workers: 2}, harness.Options{
		Binary: func() (string, error) { return earlier, nil }, SecurityGroups: server.Default,
	})}
	l.setUp()
	return l
}

// upgradeTenants replaces the server of a tenantLab under traffic. If packets are lost, lossy
// reports whether that also happens while nothing changes.
func upgradeTenants(t *testing.T, earlier string, upgrade func(*tenantLab)) (lossy bool, err error) {
	l := newTenantLab(t, earlier)
	began := time.Now()
	lost, broken := l.underWorkload(func() { upgrade(l) })
	if took := time.Since(began); lost != nil && broken == nil {
		calm, _ := l.underWorkload(func() { l.NoError(pass(l.Ctx, took)) })
		lossy = calm != nil
	}
	return lossy, errors.Join(lost, broken)
}

func (l *tenantLab) setUp() {
	l.WriteNodes(l.Ctx)
	l.Create(l.Ctx, "network", testbed.Network{ID: "external", CIDR: testbed.External.CIDR, MTU: 1400}.Body())
	l.addGroup()
	tunnel := l.addNetwork(1, "VXLAN")
	tagged := l.addNetwork(2, "VLAN")
	internal := []string{"VXLAN", "VLAN", l.addNetworkOnBrInt(tunnel.bound2)}
	l.Create(l.Ctx, "router", testbed.RouterBody("r1", "fa:00:00:00:00:0a", "external", "172.16.0.100", internal...))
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
			rules = append(rules, rule)
		}
	}
	l.Create(l.Ctx, "security-group", testbed.GroupBody("web", rules...))
}

// tcpPorts is a range, so that an upgrade meets rules with port masks.
func tcpPorts() object {
	return object{"protocol": "tcp", "portRangeMin": servicePort, "portRangeMax": servicePort + 2}
}

// networkVMs are the VMs of one network. The digit is that of the worker.
type networkVMs struct{ bound1, other1, unbound1, bound2, unbound2 *tenantVM }

// addNetwork creates the network 10.number.0.0/24 with its VMs.
func (l *tenantLab) addNetwork(number int, kind string) networkVMs {
	cidr := fmt.Sprintf("10.%d.0.0/24", number)
	n := testbed.Network{ID: kind, CIDR: cidr, Type: model.NetworkType(kind), Segment: uint32(100 + number), MTU: 1400}
	l.Create(l.Ctx, "network", n.Body())
	add := func(role, worker string, bound bool) *tenantVM {
		last := 11 + len(l.vms)
		vm := &tenantVM{ip: n.Address(last), worker: worker, bridge: n.Bridge(), bound: bound}
		c := n.Guest(strings.ToLower(kind[:2])+"-"+role, fmt.Sprintf("fa:16:3e:00:00:%02d", last), vm.ip.String())
		device := worker
		if bound {
			c.InterfaceID, device = "default/"+c.Name+"/eth0", ""
		}
		vm.Host = l.PlugVM(l.Ctx, worker, vm.bridge, c)
		l.Create(l.Ctx, "port", testbed.PortBody(c.Name, kind, c.MAC, vm.ip.String(), device, "web"))
		l.vms = append(l.vms, vm)
		return vm
	}
	w1, w2 := lab.Worker(1), lab.Worker(2)
	return networkVMs{add("b1", w1, true), add("o1", w1, true), add("u1", w1, false), add("b2", w2, true), add("u2", w2, false)}
}

// addNetworkOnBrInt creates a tunnel network without bridges of its own, a VM on each worker, and their paths. It returns the id.
func (l *tenantLab) addNetworkOnBrInt(routed *tenantVM) string {
	n := testbed.Network{ID: "GENEVE", CIDR: "10.3.0.0/24", Type: "GENEVE", Segment: 103, MTU: 1400}
	body := n.Body()
	body["dedicatedBridge"] = false
	l.Create(l.Ctx, "network", body)
	add := func(name, worker string) *tenantVM {
		last := 11 + len(l.vms)
		vm := &tenantVM{ip: n.Address(last), worker: worker, bridge: lab.BrInt, bound: true}
		c := n.Guest(name, fmt.Sprintf("fa:16:3e:00:00:%02d", last), vm.ip.String())
		c.InterfaceID = "default/" + name + "/eth0"
		vm.Host = l.PlugVM(l.Ctx, worker, vm.bridge, c)
		l.Create(l.Ctx, "port", testbed.PortBody(name, n.ID, c.MAC, vm.ip.String(), "", "web"))
		l.vms = append(l.vms, vm)
		return vm
	}
	a, b := add("ge-b1", lab.Worker(1)), add("ge-b2", lab.Worker(2))
	l.paths = append(l.paths,
		path{a.Host, b.ip, b.Name},
		path{a.Host, routed.ip, routed.Name},
		path{b.Host, netip.MustParseAddr(lab.InternetIP), "the outside"})
	return n.ID
}

// addPaths gives a network a floating IP and a balancer, and lists the paths that begin or end in it.
func (l *tenantLab) addPaths(number int, network string, n, routed networkVMs) {
	floatingIP := func(last byte, fixed netip.Addr, vmName string) netip.Addr {
		ip := netip.AddrFrom4([4]byte{172, 16, 0, last + byte(number)})
		body := object{"id": ip.String(), "routerName": "r1", "networkName": "external", "floatingIp": ip, "fixedIp": fixed}
		if vmName != "" {
			body["vmName"] = vmName
		}
		l.Create(l.Ctx, "floating-ip", body)
		return ip
	}
	vip := netip.AddrFrom4([4]byte{10, byte(number), 0, 250})
	l.Create(l.Ctx, "loadbalancer", object{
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
	l.NoError(l.Stop())
	l.startCurrent()
	l.waitUpgraded()
}

// upgradeAndCombine gives a worker the gateway role after the upgrade, and takes it away again.
func (l *tenantLab) upgradeAndCombine() {
	l.upgrade()
	l.tolerated = lostToBridges()
	for _, on := range []bool{true, false} {
		l.SetCombined(l.Ctx, lab.Worker(1), on)
		l.waitInstalled()
	}
}

// upgradeWithLateBindings keeps the workers' databases from the new server until it has replaced the
// rules. The stored bindings must suffice. In upgrade that order depends on timing.
func (l *tenantLab) upgradeWithLateBindings() {
	l.NoError(l.Stop())
	listeners := map[string]string{}
	for _, worker := range l.Workers {
		target, err := l.Node(worker).Shell(l.Ctx, "ovs-vsctl get-manager")
		l.NoError(err)
		listeners[worker] = strings.TrimSpace(target)
		l.NoError(l.Node(worker).Vsctl(l.Ctx, "--no-wait", "del-manager"))
	}
	l.startCurrent()
	for _, worker := range l.Workers {
		l.Eventually(worker+" has the new pipeline", func() error {
			return l.checkInstalled(lab.BridgeDPID(worker, lab.BrInt).String())
		})
	}
	for _, worker := range l.Workers {
		l.NoError(l.Node(worker).Vsctl(l.Ctx, "--no-wait", "set-manager", listeners[worker]))
	}
	l.waitUpgraded()
}

// checkInstalled checks that the server has rules for a switch, and has installed all of them.
func (l *tenantLab) checkInstalled(switchID string) error {
	flows, _, err := l.Flows(l.Ctx, switchID, "")
	if i := slices.IndexFunc(flows, func(f server.Flow) bool { return f.State != "installed" }); i >= 0 {
		return fmt.Errorf("%+v", flows[i])
	}
	if err == nil && len(flows) == 0 {
		return errors.New("the server has no rules for it")
	}
	return err
}

func (l *tenantLab) startCurrent() {
	var err error
	l.Binary, err = server.Binary()
	l.NoError(err)
	l.NoError(l.Start(l.Ctx))
}

func (l *tenantLab) waitUpgraded() {
	l.Eventually("the ports are bound", l.checkBindings)
	l.waitInstalled()
}

// checkBindings checks on the switches that bound ports are classified by their interface, and that
// no bridge with VMs uses NORMAL.
func (l *tenantLab) checkBindings() error {
	dumps := map[[2]string]string{}
	for _, vm := range l.vms {
		key := [2]string{vm.worker, vm.bridge}
		if _, ok := dumps[key]; !ok {
			dump, err := l.Node(vm.worker).Ofctl(l.Ctx, []string{"--names"}, "dump-flows", vm.bridge)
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
	l.WaitHealthy(l.Ctx)
	l.Eventually("all rules are installed", func() error {
		flows, waiting, err := l.Flows(l.Ctx, "", "")
		if i := slices.IndexFunc(flows, func(f server.Flow) bool { return f.State != "installed" }); i >= 0 {
			return fmt.Errorf("%+v", flows[i])
		}
		if len(waiting) > 0 {
			return fmt.Errorf("%+v", waiting)
		}
		return err
	})
	l.FlushFlowCaches(l.Ctx)
}
