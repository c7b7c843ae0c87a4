package packets

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// newDHCPWorld is a world with a network of each kind, and VMs that have no address yet.
func newDHCPWorld(t *testing.T, vms ...vm) *world {
	t.Helper()
	w := newWorldOf(t, lab.FlatConfig{Workers: 2}, harness.Options{}, overlay()[0], network{id: "lan", subnet: "192.168.10", flat: true}, vlan1)
	for _, v := range vms {
		silent := v
		silent.ip, silent.gateway = "", ""
		w.plug(silent)
		w.Must(w.ctx, http.MethodPost, server.NetworkingPath+"/port", v.port())
	}
	w.waitInstalled()
	return w
}

// isDHCP accepts DHCP messages.
func isDHCP(p gopacket.Packet) bool { return p.Layer(layers.LayerTypeDHCPv4) != nil }

// A VM that boots gets its port's address by a real DHCP client and can use it. Nobody but the
// VM hears of that.
func TestDHCP1(t *testing.T) {
	t.Parallel()
	vms := []vm{
		oA, {"vmf", "lan", "w1", vmFMAC, "192.168.10.31", "192.168.10.1"}, vmVB,
		{"neighbour", "lan", "w1", vmDMAC, "192.168.10.32", "192.168.10.1"},
	}
	w := newDHCPWorld(t, vms...)
	machine := w.PlugLANHost(w.ctx, lab.HostConfig{Name: "lanhost", MAC: "52:54:00:aa:bb:09", Address: "192.168.10.200/24"})
	neighbour := vms[len(vms)-1]
	others := []*probe.Capture{w.capture(machine), w.capture(w.Host(neighbour.name))}
	for _, v := range vms[:len(vms)-1] {
		capture, sent := w.capture(w.Host(v.name)), w.captureSent(v)
		lease := w.lease(v)
		for name, want := range map[string]string{"ip": v.ip, "mask": "24", "router": v.gateway, "serverid": v.gateway, "dns": "8.8.8.8 8.8.4.4", "mtu": "1500", "lease": "2592000"} {
			if lease[name] != want {
				t.Errorf("%s: %s is %q, want %q", v.name, name, lease[name], want)
			}
		}
		answers := capture.Matching(isDHCP)
		// The client repeats a request whose response is late.
		if len(answers) < 2 || len(answers) > len(sent.Matching(isDHCP)) {
			t.Errorf("%s got %d answers, want an OFFER and an ACK:\n%s", v.name, len(answers), describe(answers))
		}
		for _, a := range answers {
			p := a.Packet()
			var codes []layers.DHCPOpt
			for _, o := range p.Layer(layers.LayerTypeDHCPv4).(*layers.DHCPv4).Options {
				if o.Type != layers.DHCPOptPad {
					codes = append(codes, o.Type)
				}
			}
			if !slices.Equal(codes, []layers.DHCPOpt{53, 54, 61, 51, 58, 59, 1, 28, 6, 26, 3}) {
				t.Errorf("%s: options %v", v.name, codes)
			}
			if from := p.Layer(layers.LayerTypeEthernet).(*layers.Ethernet).SrcMAC.String(); from != outside.String() {
				t.Errorf("%s: the answer comes from %s", v.name, from)
			}
		}
	}
	for i, c := range others {
		if heard := c.Matching(isDHCP); len(heard) > 0 {
			t.Errorf("%s hears DHCP:\n%s", []string{machine.Name, neighbour.name}[i], describe(heard))
		}
	}
	w.lease(neighbour)
	if err := w.ping(w.within(soon), w.Host("vmf").NS, netip.MustParseAddr(neighbour.ip)); err != nil {
		t.Error(err)
	}
}

// lease has a VM ask for its address.
func (w *world) lease(v vm) map[string]string {
	w.t.Helper()
	var lease map[string]string
	harness.Eventually(w.t, soon, "address for "+v.name, func() (err error) {
		lease, err = probe.Lease(w.within(soon), w.Host(v.name).NS, "eth0")
		return err
	})
	return lease
}

// Who has no port gets no answer, nor does a machine of the provider's. There may be any
// number of name servers (D-1), and clients that read host routes have a default route (D-3).
func TestDHCP2(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	v := vm{"vmf", "lan", "w1", vmFMAC, "192.168.10.31", "192.168.10.1"}
	w := newDHCPWorld(t, v)
	w.Must(w.ctx, http.MethodDelete, server.ObjectPath("network", "lan"), nil)
	w.Must(w.ctx, http.MethodPost, server.NetworkingPath+"/network", map[string]any{
		"networkId": "lan", "type": "FLAT", "name": "lan", "mtu": 1500, "gatewayIp": v.gateway, "defaultRoute": true, "cidr": "192.168.10.0/24",
		"ipPool": map[string]any{"start": "192.168.10.10", "end": "192.168.10.200"},
		"dnses":  []string{"192.0.2.1", "192.0.2.2", "192.0.2.3"}, "hostRoutes": []any{map[string]any{"destination": "10.9.0.0/16", "nexthop": "192.168.10.9"}},
	})
	if lease := w.lease(v); lease["dns"] != "192.0.2.1 192.0.2.2 192.0.2.3" || !strings.HasPrefix(lease["staticroutes"], "0.0.0.0/0 "+v.gateway+" 10.9.0.0/16 192.168.10.9") {
		t.Errorf("the lease is %v", lease)
	}

	// The port of a VM that isn't plugged in. Its MAC is known, but it asks from the LAN.
	elsewhere := vm{"lanhost", "lan", "w1", vmDMAC, "192.168.10.32", "192.168.10.1"}
	w.Must(w.ctx, http.MethodPost, server.NetworkingPath+"/port", elsewhere.port())
	w.PlugLANHost(w.ctx, lab.HostConfig{Name: elsewhere.name, MAC: elsewhere.mac})
	w.plug(vm{name: "foreign", network: "lan", worker: "w1", mac: vmCMAC})
	for _, name := range []string{elsewhere.name, "foreign"} {
		if lease, err := probe.Lease(w.within(soon), w.Host(name).NS, "eth0"); err == nil {
			t.Errorf("%s gets an answer: %v", name, lease)
		}
	}
}
