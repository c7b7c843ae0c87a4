package vswitch

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"kvnet/internal/test/testenv"
	"kvnet/southbound/bridges"
	"kvnet/southbound/openflow/ovstest"
)

func TestTunnelsGetALocalIPOnlyWhileTheAgentReportsTheDataIP(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	k := keep(t, ovs, 7)
	peer := netip.MustParseAddr("192.0.2.3")
	k.settle(wantWith(t, bridges.Settings{BFDPeers: []netip.Addr{peer}}))
	expect := func(step, ofTunnel, ofBFD string) {
		t.Helper()
		localIP := func(name string) string {
			return strings.Trim(ovs.Vsctl("--if-exists", "get", "interface", name, "options:local_ip"), "\"\n")
		}
		testenv.Eventually(t, step, func() error {
			if bfd, tunnel := localIP(bridges.BFDPort(peer)), localIP("vxlan"); tunnel != ofTunnel || bfd != ofBFD {
				return fmt.Errorf("the tunnel has %q and the BFD port %q, want %q and %q", tunnel, bfd, ofTunnel, ofBFD)
			}
			return nil
		})
	}
	report := func(ip string) { ovs.Vsctl("set", "open_vswitch", ".", "external_ids:kvnet-agent-tunnel-source="+ip) }
	const dataIP, other = "192.0.2.11", "192.0.2.99"

	expect("no report", "", "")
	report(dataIP)
	expect("the dataIp", dataIP, dataIP)
	report(other)
	expect("a former dataIp", "", "")

	ovs.Vsctl("set", "interface", "vxlan", "options:local_ip="+other)
	report(dataIP)
	expect("an option that was set by hand", other, dataIP)
	ovs.Vsctl("remove", "open_vswitch", ".", "external_ids", "kvnet-agent-tunnel-source")
	expect("the report is withdrawn", other, "")
}
