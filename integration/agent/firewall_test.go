package agent

import (
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
)

// testenv.Need reads it.
var _ = flag.Bool("firewalls", false, "run the tests with firewalld and ufw, after integration/firewall/run build")

// hostFirewall denies by default. Its fields are scripts.
type hostFirewall struct {
	name                   string
	daemons                []string
	start, reload, listing string
	// packaged says that it is not installed on this machine, and closes the host's own ports too.
	packaged bool
	// locked says that the agent cannot open it.
	locked bool
}

var hostFirewalls = []hostFirewall{
	{
		name: "iptables", start: "iptables-nft -A FORWARD -j REJECT", listing: "iptables-nft-save",
		reload: "iptables-nft-save | grep -v kvnet: | iptables-nft-restore",
	},
	{
		name: "nftables", start: "nft 'add table inet host; add chain inet host passing { type filter hook forward priority 0; policy drop; }'",
		reload: "{ echo flush ruleset; nft list table inet host | grep -v kvnet:; } | nft -f -", listing: "nft list table inet host",
	},
	{
		name: "iptables-legacy", packaged: true, locked: true, listing: "iptables-legacy-save",
		start: `iptables-legacy -A INPUT -i lo -j ACCEPT; iptables-legacy -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
			iptables-legacy -P INPUT DROP; iptables-legacy -P FORWARD DROP`,
		reload: "iptables-legacy-save >/run/rules; iptables-legacy-restore /run/rules",
	},
	{name: "ufw", packaged: true, start: "ufw --force enable", reload: "ufw reload", listing: "ufw status; iptables-save"},
	{
		name: "firewalld", packaged: true, reload: "firewall-cmd --reload", listing: "nft list table inet firewalld",
		daemons: []string{
			"exec dbus-daemon --system --nofork --nopidfile",
			"until [ -S /run/dbus/system_bus_socket ]; do sleep 0.1; done; exec firewalld --nofork --nopid",
		},
		start: "until firewall-cmd --state; do sleep 0.5; done",
	},
}

// firewallSite has a firewall on w1, which runs all routers.
type firewallSite struct {
	*egressSite
	hostFirewall
}

func (s firewallSite) command(script string) *exec.Cmd {
	node := s.Node(w1)
	if s.packaged {
		return node.NS.Command(s.Ctx, "../firewall/run", filepath.Join(node.Dir, "firewall"), script)
	}
	return node.NS.Command(s.Ctx, "bash", "-ec", script)
}

func (s firewallSite) run(script string) string {
	s.T.Helper()
	out, err := s.command(script).CombinedOutput()
	if err != nil {
		s.T.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

func (s firewallSite) enable() {
	s.run("true") // creates the state
	for _, script := range s.daemons {
		daemon := s.command(script)
		s.NoError(netns.Spawn(daemon))
		s.T.Cleanup(func() {
			_ = daemon.Process.Kill() // it may have ended with the context
			_ = daemon.Wait()
		})
	}
	s.run(s.start)
}

func (s firewallSite) restartAgent(flags ...string) {
	a := s.Agents[w1]
	a.Kill()
	a.Flags = append([]string{"--node-egress"}, flags...)
	a.Start()
}

// follow runs the commands that a finding of kvnet check has in a group of a pattern, and waits until it is gone.
func (s firewallSite) follow(finding, pattern string) {
	s.T.Helper()
	var commands string
	s.Eventually("commands for "+finding, func() error {
		found, err := s.findings(finding)
		for _, f := range found {
			if match := regexp.MustCompile(pattern).FindStringSubmatch(f.Found + "\n" + f.Cure); match != nil {
				s.T.Logf("%s: %s\n%s", f.Subject, f.Found, f.Cure)
				commands = match[1]
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("kvnet check has %+v", found))
	})
	s.run(commands)
	s.waitFindings(finding, 0)
}

// requireWayOut also checks that the open firewall leaves the host closed.
func (s firewallSite) requireWayOut() {
	s.T.Helper()
	for _, tenant := range s.tenants {
		s.requireSource(tenant, tenant.vm2, w2)
	}
	s.waitFindings(noWayOut, 0)
	if s.connects(s.tenants[0].vm1.NS, netip.AddrPortFrom(egressNetwork.Address(1), 80)) {
		s.T.Error("a VM reaches the host")
	}
}

func TestBesideAFirewall(t *testing.T) {
	t.Parallel()
	testenv.NeedPrograms(t, "iptables-nft")
	for i, f := range hostFirewalls {
		t.Run(f.name, func(t *testing.T) {
			if i > 0 {
				testenv.Need(t, "-firewalls")
				testenv.Prefer(t, testenv.HostSwitch) // the shipped stack's kernel has only the modules that kvnet needs
			}
			t.Parallel()
			site, _ := newEgressSite(t)
			s := firewallSite{site, f}
			s.gatherRouters()
			s.enable()
			if f.packaged {
				s.restartAgent() // it reads the firewalls only once a minute
				s.NoError(errors.Join(s.Kill(), s.Start(s.Ctx)))
				s.follow("no server connects", `firewall \(remedy: ([^)]*)\)`)
				if ovs.InKernel() { // the userspace datapath receives tunnels before the firewall
					s.testPackets = true
					s.follow("is blocked", `on w1: (.*)`)
					s.testPackets = false
				}
			}
			s.waitFindings("firewall drops", 1)
			// Its router may have moved to the drained node, as a last resort.
			if seen, _ := probe.AskTCP(s.Within(attempt), s.tenants[0].vm1.NS, 0, outsideWeb); seen.Addr().Unmap() == nicAddresses[w1] {
				t.Error("a VM passes the closed firewall")
			}

			s.restartAgent("--open-firewall")
			if !f.locked {
				s.requireWayOut()
				s.run(f.reload)
				s.requireWayOut()
				if listing := s.run(f.listing); strings.Count(listing, "the node egress") != 2 {
					t.Errorf("the firewall has:\n%s", listing)
				}
				s.restartAgent()
			}

			s.follow("firewall drops", `on w1: (.*)`)
			s.requireWayOut()
			s.run(f.reload)
			s.requireWayOut()
		})
	}
}
