package firewall

import (
	"net"
	"net/netip"
	"os/exec"
	"testing"
	"time"

	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testns"
)

func TestMain(m *testing.M) { testns.Main(m) }

func run(t *testing.T, script string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// connects reports whether a new connection passes. The firewalls reject, so that a refusal needs no timeout.
func connects(to netip.AddrPort) bool {
	conn, err := net.DialTimeout("tcp", to.String(), time.Minute)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

func TestTheCommandsOpenAPortInEachFamily(t *testing.T) {
	testenv.NeedPrograms(t, "nft", "iptables", "ip6tables")
	nftables := func(family string) string {
		return "nft 'add table " + family + " host; add chain " + family + " host in { type filter hook input priority 0; policy drop; " +
			"tcp flags & (syn | ack) != syn accept; meta l4proto tcp reject with tcp reset; }'"
	}
	const iptables = " -A INPUT -p tcp ! --syn -j ACCEPT; $tool -A INPUT -p tcp -j REJECT --reject-with tcp-reset; $tool -P INPUT DROP"
	for _, c := range []struct {
		name, start            string
		closesIPv4, closesIPv6 bool
	}{
		{"ip", nftables("ip"), true, false},
		{"ip6", nftables("ip6"), false, true},
		{"inet", nftables("inet"), true, true},
		{"iptables", "tool=iptables; $tool" + iptables, true, false},
		{"ip6tables", "tool=ip6tables; $tool" + iptables, false, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			run(t, "nft flush ruleset; "+c.start)
			for address, closed := range map[string]bool{"127.0.0.1:0": c.closesIPv4, "[::1]:0": c.closesIPv6} {
				listener, err := net.Listen("tcp", address)
				if err != nil {
					t.Fatal(err)
				}
				defer listener.Close()
				port := netip.MustParseAddrPort(listener.Addr().String())
				commands := Input().AllowAll(port)
				if connects(port) == closed || (commands != "") != closed {
					t.Fatalf("%s should be closed: %t; its commands are %q", port, closed, commands)
				}
				if run(t, commands); !connects(port) {
					t.Errorf("%s is closed after: %s", port, commands)
				}
			}
		})
	}
}
