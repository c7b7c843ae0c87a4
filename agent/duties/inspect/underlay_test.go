package inspect

import (
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"kvnet/agent/host/preflight"
	"kvnet/agentapi"
	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testns"
	"kvnet/southbound/externalids"
)

func TestMain(m *testing.M) { testns.Main(m) }

func TestTheDataIPIsReportedOnlyIfARouteHasAnotherSource(t *testing.T) {
	testenv.NeedPrograms(t, "ip")
	ip := func(commands string) {
		t.Helper()
		cmd := exec.Command("ip", "-batch", "-")
		cmd.Stdin = strings.NewReader(strings.ReplaceAll(commands, "; ", "\n"))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", commands, err, out)
		}
	}
	ip("link add fabric mtu 1400 type veth peer name leaf; link set fabric up; link set leaf up; address add 192.0.2.1/24 dev fabric")
	t.Cleanup(func() { ip("link delete fabric") })

	const dataIP = "10.0.0.1"
	s := agentapi.Settings{DataIP: netip.MustParseAddr(dataIP), ManagementIP: netip.MustParseAddr("192.0.2.2")}
	for node := s.DataIP; len(s.DataAddresses) < 2*maxRouteLookups; node = node.Next() {
		s.DataAddresses = append(s.DataAddresses, node)
	}
	var d Duty
	var reported string
	for _, step := range []struct{ name, commands, source, mtu string }{
		{"behind NAT", "route add 10.0.0.0/24 dev fabric", "", ""},
		{"on the loopback", "address add 10.0.0.1/32 dev lo", dataIP, "fabric=1400"},
		{"the routes are withdrawn", "route delete 10.0.0.0/24", dataIP, "lo=65536"},
		{"the routes name it", "route add 10.0.0.0/24 dev fabric src 10.0.0.1", "", "fabric=1400"},
		{"one names the managementIp", "address add 192.0.2.2/24 dev fabric; route add 10.0.0.9 dev fabric src 192.0.2.2", "", "fabric=1400"},
		{"one names neither", "route add 10.0.0.150 dev fabric", dataIP, "fabric=1400"},
		{"the address is removed", "address delete 10.0.0.1/32 dev lo", "", ""},
	} {
		ip(step.commands)
		for range 2 { // that covers all nodes
			report, err := d.reportLinks(preflight.Host{Settings: s, Switch: &preflight.Switch{}})
			if err != nil || report[externalids.AgentMTU] != step.mtu {
				t.Errorf("%s: the report is %v, want the MTU %q; error: %v", step.name, report, step.mtu, err)
			}
			if source, known := report[externalids.AgentTunnelSource]; known {
				reported = source
			}
		}
		if reported != step.source {
			t.Errorf("%s: the source is %q, want %q", step.name, reported, step.source)
		}
	}
}

func TestTheFirewallOfARoutedNodeMustAdmitAllNodes(t *testing.T) {
	own, err := netlink.ParseAddr("10.0.0.1/32")
	if err != nil {
		t.Fatal(err)
	}
	s := agentapi.Settings{DataIP: netip.MustParseAddr("10.0.0.1"), DataAddresses: []netip.Addr{netip.MustParseAddr("10.0.3.1")}}
	if got := findUnderlay(s, []netlink.Addr{*own}).prefix; got != netip.MustParsePrefix("10.0.0.0/22") {
		t.Errorf("the prefix is %s", got)
	}
}
