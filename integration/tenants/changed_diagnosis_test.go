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
	"kvnet/integration/internal/testsite"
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
	s.run("a missing route to a router with only IPv6 outside", true, missingIPv6Route)
	s.run("LAN hosts, guests and the upstream router", false, wrongAddresses)
}

// expectFindings waits until kvnet check has exactly one finding of some checks for each list of words.
func (s *site) expectFindings(checks []string, want ...[]string) {
	s.T.Helper()
	s.Eventually("the findings", func() error {
		var report struct{ Findings []api.Finding }
		s.NoError(json.Unmarshal([]byte(s.Request(http.MethodPost, "/kvnet/v1/check", nil).Body), &report))
		found := slices.DeleteFunc(report.Findings, func(f api.Finding) bool { return !slices.Contains(checks, f.Check) })
		for _, words := range want {
			if !slices.ContainsFunc(found, func(f api.Finding) bool { return testsite.Contains(f.Severity+" "+f.Found+" "+f.Cure, words...) == nil }) {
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
	s.T.Helper()
	r := s.Request(method, fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s&tcp=%d", from, to, testsite.TCPPort), nil)
	if r.Status != http.StatusOK {
		s.T.Fatalf("trace: %d %s", r.Status, r.Body)
	}
	s.NoError(json.Unmarshal([]byte(r.Body), &trace))
	return trace
}

func poolAddressInUse(s *site) {
	red := s.AddTenant("red", vxlanOnBrInt)
	a, b := s.addExternalMachine(), s.addExternalMachine()
	free := s.NewExternalIP()
	setPool := func(first, last netip.Addr) {
		body := testbed.External.Body()
		s.NoError(json.Unmarshal([]byte(s.Request(http.MethodGet, server.ObjectPath("network", "external"), nil).Body), &body))
		if nested, ok := body["network"].(object); ok {
			body = nested
		}
		maps.Copy(body, object{"ipPool": object{"start": first, "end": last}})
		s.Update("network", "external", body)
	}
	allocate := func(id string) testsite.Response {
		s.T.Cleanup(func() { s.Request(http.MethodDelete, server.ObjectPath("floating-ip", id), nil) })
		body := object{"id": id, "routerName": red.Name, "networkName": "external"}
		return s.Request(http.MethodPost, server.NetworkingPath+"/floating-ip?allocate=true", body)
	}
	s.Settle()

	setPool(a.V4.Addr, b.V4.Addr)
	r := allocate("refused")
	if r.Status/100 != 4 || !strings.Contains(r.Body, a.MAC.String()) && !strings.Contains(r.Body, b.MAC.String()) {
		s.T.Errorf("hosts have all addresses: %d %s", r.Status, r.Body)
	}
	setPool(a.V4.Addr, free)
	allocate("probed")
	if r := s.Request(http.MethodGet, server.ObjectPath("floating-ip", "probed"), nil); !strings.Contains(r.Body, `"`+free.String()+`"`) {
		s.T.Errorf("only %s is free, but the floating IP is %s", free, r.Body)
	}
}

func traceOnOneUplink(s *site) {
	n := s.AddNetwork("red", vlan, testsite.FirstSubnet, object{"physicalNetwork": "external"})
	red := &testsite.Tenant{Router: s.AddRouter("red", s.NewMAC(), n), First: n, Second: s.AddNetwork("red", vxlanOnBrInt, testsite.SecondSubnet)}
	s.UpdateRouter(red, object{"routeExternal": true, "routeExternal6": true, "enableSnat": false})
	for _, route := range [][]string{{testsite.FirstSubnet + ".0/24", "via", red.SNAT.String()}, {n.Prefix(), "via", testsite.IPv6Of(red.SNAT).String()}} {
		s.RunIP(s.Upstream, append([]string{"route", "add"}, route...)...)
		s.T.Cleanup(func() { s.RunIP(s.Upstream, append([]string{"route", "del"}, route...)...) })
	}
	vm := s.AddVM("vm", n, w1, 11)
	s.Settle()
	for _, ends := range [][2]*host{{vm.V4, s.Upstream.V4}, {vm, s.Upstream}} {
		s.ExpectReach(ends[0], ends[1])
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			s.Eventually(method+" trace", func() error {
				if trace := s.trace(method, vm.MAC, ends[1].Addr); !trace.Works {
					return fmt.Errorf("the packets pass, but the trace is %+v", trace)
				}
				return nil
			})
		}
	}
}

// missingIPv6Route has a router without an IPv4 next hop, whose MAC would be that of the IPv6 one too.
func missingIPv6Route(s *site) {
	red := s.AddTenant("red", vxlanOnBrInt)
	s.RouteExternal6(red)
	s.UpdateRouter(red, object{"enableSnat": false, "peerRouter": nil})
	vm := s.AddVM("vm", red.First, w1, 11)
	s.Settle()
	s.ExpectReach(vm, s.Upstream)
	s.expectFindings([]string{"address", "route"})

	s.RunIP(s.Upstream, "route", "del", red.First.Prefix())
	s.expectFindings([]string{"address", "route"}, []string{"problem", red.First.Prefix() + " via " + testsite.IPv6Of(red.SNAT).String()})
	if out, err := s.Client(s.Server, "describe", "router", red.Name).CombinedOutput(); err != nil || strings.Contains(string(out), "not resolved") {
		s.T.Errorf("describe: %v: %s", err, out)
	}
}

func wrongAddresses(s *site) {
	checks := []string{"address", "guest", "route"}
	red := s.AddTenant("red", vxlanOnBrInt)
	public, static, cloned := s.AddVM("public", red.First, w1, 11), s.AddVM("static", red.First, w2, 12), s.AddVM("cloned", red.First, w2, 13)
	floating, _ := s.AddFloatingIP("fip", red.Router, public.Name, public.V4.Addr)
	s.Settle()
	s.expectFindings(checks)

	machine, wrongIP, wrongMAC := s.addExternalMachine(), red.First.Address4(99), s.NewMAC()
	s.AddAddress(machine, floating)
	s.AddAddress(machine, testsite.IPv6Of(red.SNAT))
	s.UpdateRouter(red, object{"routeExternal": true, "routeExternal6": true})
	s.RunIP(static, "-4", "address", "flush", "dev", "eth0")
	s.RunIP(static, "address", "add", wrongIP.String()+"/24", "dev", "eth0")
	s.RunIP(cloned, "link", "set", "eth0", "address", wrongMAC.String())
	for _, vm := range (hosts{static, cloned}) {
		ping := vm.NS.Command(s.Ctx, "ping", "-q", "-i0.2", public.V4.Addr.String())
		s.NoError(ping.Start())
		s.T.Cleanup(func() {
			s.NoError(ping.Process.Kill())
			_ = ping.Wait() // it was killed
		})
	}
	s.RunIP(s.Upstream, "route", "add", testsite.SecondSubnet+".0/24", "via", red.SNAT.String())
	s.RunIP(s.Upstream, "route", "add", red.Second.Prefix(), "via", testsite.IPv6Of(red.SNAT).String())
	others := [][]string{
		{"problem", floating.String(), machine.MAC.String()},
		{"problem", static.Name, wrongIP.String()},
		{"problem", cloned.Name, wrongMAC.String()},
		{"problem", testsite.FirstSubnet + ".0/24 via " + red.SNAT.String()},
	}
	s.expectFindings([]string{"address", "guest"}, append(slices.Clone(others[:3]), []string{"problem", testsite.IPv6Of(red.SNAT).String(), machine.MAC.String()})...)
	s.RunIP(machine, "address", "del", testsite.HostPrefix(testsite.IPv6Of(red.SNAT)), "dev", "eth0")
	s.RunIP(s.Upstream, "-6", "neigh", "flush", "dev", "eth0")
	s.expectFindings(checks, append(others, []string{"problem", red.First.Prefix() + " via " + testsite.IPv6Of(red.SNAT).String()})...)

	s.RunIP(public, "neigh", "flush", "dev", "eth0")
	for _, ends := range [][2]*host{{static, public}, {public, static}} {
		trace := s.trace(http.MethodPost, ends[0].MAC, ends[1].V4.Addr)
		live := strings.Join(trace.Live, "\n")
		if trace.Works || !strings.Contains(live, static.Name+" sends from "+wrongIP.String()) || ends[0] == static && strings.Contains(live, "NO reply") {
			s.T.Errorf("a live trace from %s says:\n%s", ends[0].Name, live)
		}
	}

	// The receiver still knows the MAC, so it replies to the injected packet.
	idle := s.AddVM("idle", red.First, w1, 14)
	s.Settle()
	s.ExpectReach(public.V4, idle.V4)
	s.RunIP(idle, "-4", "address", "flush", "dev", "eth0")
	if trace := s.trace(http.MethodPost, idle.MAC, public.V4.Addr); trace.Works || !strings.Contains(strings.Join(trace.Live, "\n"), "does not respond") {
		s.T.Errorf("a live trace from a guest without its address: %+v", trace)
	}
}
