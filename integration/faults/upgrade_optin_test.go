package faults

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// feature is behaviour that a stored object gets only through a new field.
type feature struct {
	name string
	// active reports whether the behaviour shows.
	active func() bool
	// enable sets the field, which proves that active notices it.
	enable func()
}

// upgradeWithoutNewFields checks that what an earlier release stored behaves as before until a new field is set.
func upgradeWithoutNewFields(t *testing.T, earlier string) {
	l := newTenantLab(t, earlier)
	features := l.addOptInFeatures()
	wantInactive := func(when string) {
		l.waitInstalled()
		for _, f := range features {
			if f.active() {
				t.Errorf("%s: %s", when, f.name)
			}
		}
	}
	wantInactive("before the upgrade")
	l.upgrade()
	wantInactive("after the upgrade")
	for _, kind := range []string{"network", "port", "router", "floating-ip"} {
		var list json.RawMessage
		l.NoError(l.Read(l.Ctx, server.NetworkingPath+"/"+kind, &list))
		if field := regexp.MustCompile(`"(dhcpOptions|shareAddress|bandwidth|routeExternal)"`).Find(list); field != nil {
			t.Errorf("the upgrade has set %s of a %s", field, kind)
		}
	}
	for _, f := range features {
		f.enable()
		l.Eventually("with its field, "+f.name, func() error {
			if !f.active() {
				return errors.New("it is not so")
			}
			return nil
		})
		t.Logf("only with its field, %s", f.name)
	}
}

// addOptInFeatures stores the objects that come closest to each feature without its field.
func (l *tenantLab) addOptInFeatures() []feature {
	const snat, shared, plainRouter = "172.16.0.100", "172.16.0.170", "172.16.0.101"
	outside, member := l.Lab.Host(lab.External), l.vms[1]
	set := func(kind, key string, body object, field string, value any) func() {
		return func() {
			body[field] = value
			l.Update(kind, key, body)
		}
	}

	// A router without SNAT, whose network the upstream router has a route to.
	n := testbed.Network{ID: "plain", CIDR: "10.4.0.0/24", Type: "VXLAN", Segment: 104, MTU: 1400}
	ip := n.Address(11)
	network, guest := n.Body(), n.Guest("plain", "fa:16:3e:00:04:11", ip.String())
	router := testbed.RouterBody("r2", "fa:00:00:00:00:0b", "external", plainRouter, n.ID)
	router["enableSnat"] = false
	l.Create(l.Ctx, "network", network)
	l.Create(l.Ctx, "router", router)
	vm := l.PlugVM(l.Ctx, lab.Worker(1), n.Bridge(), guest)
	l.Create(l.Ctx, "port", testbed.PortBody(guest.Name, n.ID, guest.MAC, ip.String(), lab.Worker(1), "web"))
	l.NoError(outside.IP(l.Ctx, "route", "replace", n.CIDR, "via", plainRouter))
	l.NoError(outside.IP(l.Ctx, "route", "replace", "10.1.0.0/24", "via", snat))
	for _, h := range []*lab.Host{vm, member.Host, outside} {
		service, err := probe.ServeTCP(h.NS, netip.AddrPortFrom(netip.IPv4Unspecified(), servicePort))
		l.NoError(err)
		l.T.Cleanup(func() { _ = service.Close() })
	}

	// Load balancers on different ports: two with one floating address, and one with the SNAT address.
	var floating []object
	for i, address := range []string{shared, shared, snat} {
		id, vip, port := fmt.Sprint("forward", i), fmt.Sprint("10.1.0.", 240+i), 2000+i
		l.Create(l.Ctx, "loadbalancer", object{
			"name": id, "vip": vip, "networkId": "VXLAN", "members": []netip.Addr{member.ip},
			"rules": []object{{"protocol": "TCP", "portRangeMin": port, "portRangeMax": port, "targetPort": servicePort}},
		})
		floating = append(floating, object{"id": id, "routerName": "r1", "networkName": "external", "floatingIp": address, "fixedIp": vip})
		l.Create(l.Ctx, "floating-ip", floating[i])
	}
	l.ineffective = []string{"forward1", "forward2"}
	share := func(i int) { set("floating-ip", fmt.Sprint("forward", i), floating[i], "shareAddress", true)() }

	// The marker is the load balancer that has the shared address first. It is used twice, so that ARP has time.
	connects := func(from *lab.Host, address string, port uint16) func() bool {
		return func() bool {
			connected, err := probe.ConnectsBefore(from.NS, netip.AddrPortFrom(netip.MustParseAddr(address), port), func() {
				ctx, cancel := context.WithTimeout(l.Ctx, ovs.Patience(harness.Timeout))
				defer cancel()
				for range 2 {
					_, err := probe.AskTCP(ctx, outside.NS, 0, netip.AddrPortFrom(netip.MustParseAddr(shared), 2000))
					l.NoError(err)
				}
			})
			l.NoError(err)
			return connected
		}
	}
	route := set("router", "r2", router, "routeExternal", true)
	return []feature{
		{"a lease has further options", func() bool { return l.leaseHasOptions(vm) }, set("network", n.ID, network, "dhcpOptions", object{"hostName": true})},
		{"a switch limits bandwidth", l.limitsBandwidth, set("network", n.ID, network, "bandwidth", object{"egressKbps": 100_000})},
		{"a second load balancer shares a floating address", connects(outside, shared, 2001), func() { share(0); share(1) }},
		{"a port of the SNAT address is forwarded", connects(outside, snat, 2002), func() { share(2) }},
		{"a router without SNAT forwards to its VMs", connects(outside, ip.String(), servicePort), route},
		{"a router without SNAT forwards from its VMs", connects(vm, lab.InternetIP, servicePort), route},
		{"a router with SNAT forwards to its VMs", connects(outside, member.ip.String(), servicePort), set("router", "r1", l.router, "routeExternal", true)},
	}
}

func (l *tenantLab) leaseHasOptions(vm *lab.Host) bool {
	l.NoError(vm.IP(l.Ctx, "address", "flush", "dev", "eth0"))
	var lease map[string]string
	l.Eventually("a lease", func() (err error) {
		lease, err = probe.Lease(l.Ctx, vm.NS, "eth0")
		return err
	})
	for _, name := range []string{"hostname", "domain", "search", "ntpsrv", "tftp", "bootfile", "boot_file"} {
		if lease[name] != "" {
			return true
		}
	}
	return false
}

// limitsBandwidth reports whether any bridge has a meter that counts bits. Those that protect the servers count packets.
func (l *tenantLab) limitsBandwidth() bool {
	for _, node := range l.Nodes() {
		meters, err := l.Node(node).Shell(l.Ctx, "set -e; for bridge in $(ovs-vsctl list-br); do ovs-ofctl -O OpenFlow13 dump-meters $bridge; done")
		l.NoError(err)
		if strings.Contains(meters, "kbps") {
			return true
		}
	}
	return false
}
