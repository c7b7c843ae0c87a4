package tenants

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/northbound/api"
)

// TestChangedDiagnosis has faults outside kvnet's rules, which check and trace must still name.
func TestChangedDiagnosis(t *testing.T) {
	t.Parallel()
	s := newSiteOf(t, lab.BareConfig{Workers: 2, Combined: 1}).overIPv6()
	s.run("a pool address that a LAN host has", true, poolAddressInUse)
	s.run("one uplink for all networks", true, traceOnOneUplink)
	s.run("LAN hosts, guests and the upstream router", false, wrongAddresses)
}

// expectFindings waits until kvnet check has exactly one finding of some checks for each list of words.
func (s *site) expectFindings(checks []string, want ...[]string) {
	s.t.Helper()
	s.eventually("the findings", func() error {
		var report struct{ Findings []api.Finding }
		s.must(json.Unmarshal([]byte(s.request(http.MethodPost, "/kvnet/v1/check", nil).body), &report))
		found := slices.DeleteFunc(report.Findings, func(f api.Finding) bool { return !slices.Contains(checks, f.Check) })
		for _, words := range want {
			if !slices.ContainsFunc(found, func(f api.Finding) bool { return containsAll(f.Severity+" "+f.Found+" "+f.Cure, words...) == nil }) {
				return fmt.Errorf("none has %q: %v", words, found)
			}
		}
		if len(found) != len(want) {
			return fmt.Errorf("they are %v", found)
		}
		return nil
	})
}

func (s *site) trace(method string, from, to fmt.Stringer) (trace api.Trace) {
	s.t.Helper()
	r := s.request(method, fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=%d", from, to, tcpPort), nil)
	if r.status != http.StatusOK {
		s.t.Fatalf("trace: %d %s", r.status, r.body)
	}
	s.must(json.Unmarshal([]byte(r.body), &trace))
	return trace
}

func poolAddressInUse(s *site) {
	red := s.addTenant("red", vxlanOnBrInt)
	a, b := s.addExternalMachine(), s.addExternalMachine()
	free := s.newExternalIP()
	setPool := func(first, last netip.Addr) {
		body := testbed.External.Body()
		s.must(json.Unmarshal([]byte(s.request(http.MethodGet, server.ObjectPath("network", "external"), nil).body), &body))
		if nested, ok := body["network"].(object); ok {
			body = nested
		}
		maps.Copy(body, object{"ipPool": object{"start": first, "end": last}})
		s.write(http.MethodPut, server.ObjectPath("network", "external"), body)
	}
	allocate := func(id string) response {
		s.t.Cleanup(func() { s.request(http.MethodDelete, server.ObjectPath("floating-ip", id), nil) })
		body := object{"id": id, "routerName": red.name, "networkName": "external"}
		return s.request(http.MethodPost, server.NetworkingPath+"/floating-ip?allocate=true", body)
	}
	s.settle()

	setPool(a.v4.ip, b.v4.ip)
	r := allocate("refused")
	if r.status/100 != 4 || !strings.Contains(r.body, a.mac.String()) && !strings.Contains(r.body, b.mac.String()) {
		s.t.Errorf("hosts have all addresses: %d %s", r.status, r.body)
	}
	setPool(a.v4.ip, free)
	allocate("probed")
	if r := s.request(http.MethodGet, server.ObjectPath("floating-ip", "probed"), nil); !strings.Contains(r.body, `"`+free.String()+`"`) {
		s.t.Errorf("only %s is free, but the floating IP is %s", free, r.body)
	}
}

func traceOnOneUplink(s *site) {
	n := s.addNetwork("red", vlan, firstSubnet, object{"physicalNetwork": "external"})
	red := &tenant{s.addRouter("red", s.newMAC(), n), n, s.addNetwork("red", vxlanOnBrInt, secondSubnet)}
	s.updateRouter(red, object{"routeExternal": true, "routeExternal6": true, "enableSnat": false})
	for _, route := range [][]string{{firstSubnet + ".0/24", "via", red.snat.String()}, {n.prefix(), "via", ipv6Of(red.snat).String()}} {
		s.ip(s.ext, append([]string{"route", "add"}, route...)...)
		s.t.Cleanup(func() { s.ip(s.ext, append([]string{"route", "del"}, route...)...) })
	}
	vm := s.addVM("vm", n, w1, 11)
	s.settle()
	for _, ends := range [][2]*host{{vm.v4, s.ext.v4}, {vm, s.ext}} {
		s.expectReach(ends[0], ends[1])
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			s.eventually(method+" trace", func() error {
				if trace := s.trace(method, vm.mac, ends[1].ip); !trace.Works {
					return fmt.Errorf("the packets pass, but the trace is %+v", trace)
				}
				return nil
			})
		}
	}
}

func wrongAddresses(s *site) {
	checks := []string{"address", "guest", "route"}
	red := s.addTenant("red", vxlanOnBrInt)
	public, static, cloned := s.addVM("public", red.first, w1, 11), s.addVM("static", red.first, w2, 12), s.addVM("cloned", red.first, w2, 13)
	floating, _ := s.addFloatingIP("fip", red.router, public.name, public.v4.ip)
	s.settle()
	s.expectFindings(checks)

	machine, wrongIP, wrongMAC := s.addExternalMachine(), red.first.address4(99), s.newMAC()
	s.addAddress(machine, floating)
	s.addAddress(machine, ipv6Of(red.snat))
	s.updateRouter(red, object{"routeExternal": true, "routeExternal6": true})
	s.ip(static, "-4", "address", "flush", "dev", "eth0")
	s.ip(static, "address", "add", wrongIP.String()+"/24", "dev", "eth0")
	s.ip(cloned, "link", "set", "eth0", "address", wrongMAC.String())
	for _, vm := range (hosts{static, cloned}) {
		ping := vm.NS.Command(s.ctx, "ping", "-q", "-i0.2", public.v4.ip.String())
		s.must(ping.Start())
		s.t.Cleanup(func() {
			s.must(ping.Process.Kill())
			_ = ping.Wait() // it was killed
		})
	}
	s.ip(s.ext, "route", "add", secondSubnet+".0/24", "via", red.snat.String())
	s.ip(s.ext, "route", "add", red.second.prefix(), "via", ipv6Of(red.snat).String())
	others := [][]string{
		{"problem", floating.String(), machine.mac.String()},
		{"problem", static.name, wrongIP.String()},
		{"problem", cloned.name, wrongMAC.String()},
		{"problem", firstSubnet + ".0/24 via " + red.snat.String()},
	}
	s.expectFindings([]string{"address", "guest"}, append(slices.Clone(others[:3]), []string{"problem", ipv6Of(red.snat).String(), machine.mac.String()})...)
	s.ip(machine, "address", "del", hostPrefix(ipv6Of(red.snat)), "dev", "eth0")
	s.ip(s.ext, "-6", "neigh", "flush", "dev", "eth0")
	s.expectFindings(checks, append(others, []string{"problem", red.first.prefix() + " via " + ipv6Of(red.snat).String()})...)

	s.ip(public, "neigh", "flush", "dev", "eth0")
	for _, ends := range [][2]*host{{static, public}, {public, static}} {
		trace := s.trace(http.MethodPost, ends[0].mac, ends[1].v4.ip)
		live := strings.Join(trace.Live, "\n")
		if trace.Works || !strings.Contains(live, static.name+" sends from "+wrongIP.String()) || ends[0] == static && strings.Contains(live, "NO reply") {
			s.t.Errorf("a live trace from %s says:\n%s", ends[0].name, live)
		}
	}

	// The receiver still knows the MAC, so it replies to the injected packet.
	idle := s.addVM("idle", red.first, w1, 14)
	s.settle()
	s.expectReach(public.v4, idle.v4)
	s.ip(idle, "-4", "address", "flush", "dev", "eth0")
	if trace := s.trace(http.MethodPost, idle.mac, public.v4.ip); trace.Works || !strings.Contains(strings.Join(trace.Live, "\n"), "does not respond") {
		s.t.Errorf("a live trace from a guest without its address: %+v", trace)
	}
}
