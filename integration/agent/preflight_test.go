package agent

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/internal/test/testenv"
	"kvnet/northbound/api"
)

// waitCheck waits until `kvnet agent check` on a node has an exit code, and output that matches all patterns.
func (s *site) waitCheck(node string, flags []string, code int, patterns ...string) {
	s.T.Helper()
	s.Eventually("kvnet agent check on "+node, func() error {
		cmd := s.NewAgent(node).Command(append([]string{"agent", "check"}, flags...)...)
		out, err := cmd.CombinedOutput()
		if _, exited := errors.AsType[*exec.ExitError](err); !exited {
			s.NoError(err)
		}
		ok := cmd.ProcessState.ExitCode() == code
		for _, pattern := range patterns {
			ok = ok && regexp.MustCompile("(?m)^"+pattern).Match(out)
		}
		if !ok {
			return errors.Join(err, errors.New("want "+strings.Join(patterns, " and ")+" in:\n"+string(out)))
		}
		s.T.Logf("kvnet agent check %s:\n%s", flags, out)
		return nil
	})
}

// occupy listens on a TCP port of a node.
func (s *site) occupy(node, address string) (ln net.Listener) {
	s.T.Helper()
	s.NoError(s.Node(node).NS.Do(func() (err error) {
		ln, err = net.Listen("tcp", address)
		return err
	}))
	s.T.Cleanup(func() { ln.Close() })
	return ln
}

func TestCheckNamesEachFaultOfAHostAndChangesNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 1}, 1, agentListen, tlsOnly)
	before := s.Shell(w1, hostState)
	s.waitCheck(w1, nil, 0, `ok +kernel +Linux \d`, `ok +ovs-vswitchd +Open vSwitch \d+\.\d`, `ok +ovsdb-port +TCP port 6651 is free`, `unknown +openflow`, `Failed: 0\.`)
	if _, err := os.Stat(s.NewAgent(w1).Path("agent")); err == nil || s.Shell(w1, hostState) != before {
		t.Error("the check has changed the host")
	}
	const closed = "127.0.0.1:9"
	s.waitCheck(w1, []string{"--server", s.Server.Host, "--server", closed}, 0, `ok +servers`, `warning +servers +`+closed)

	s.Shell(w1, "ip link add used up type veth peer name spare; ip address add 198.51.100.1/24 dev used")
	s.waitCheck(w1, []string{"--uplink=eth1,spare,used,typo"}, 1, `ok +uplinks +eth1`, `warning +uplinks +spare is down`,
		`FAILED +uplinks +uplink used .*198\.51\.100\.1`, `FAILED +uplinks +uplink typo does not exist`, `Failed: 2\.`)

	s.occupy(w1, ":6651")
	s.Shell(w1, `ovs-vsctl set open_vswitch . external_ids:ovn-remote=unix:/nonexistent -- set-ssl /own/key.pem /own/cert.pem /own/ca.pem
		ip link add vxlan.calico type vxlan id 1 dstport 4789`)
	s.NoError(s.Node(w1).KillSwitch())
	s.waitCheck(w1, []string{"--server", closed}, 1, `FAILED +ovs-vswitchd`, `FAILED +owner .*OVN`, `FAILED +tls-files .*\n +Remedy: .*del-ssl`,
		`FAILED +ovsdb-port .*in use`, `warning +tunnel-ports .*vxlan\.calico`, `FAILED +servers`, `Failed: 5\.`)
	s.NoError(s.Node(w1).KillDatabase())
	s.waitCheck(w1, nil, 1, `FAILED +ovsdb-server`, `unknown +ovs-vswitchd`, `Failed: 1\.`)
}

func TestASwitchThatLeaksFragmentsIsOnlyAWarning(t *testing.T) {
	t.Parallel()
	testenv.Prefer(t, testenv.HostSwitch)
	s := newSite(t, lab.BareConfig{Workers: 1}, 1, agentListen, tlsOnly)
	leaks, err := s.Node(w1).LeaksFragments(s.Ctx)
	s.NoError(err)
	if !leaks {
		t.Skip("this datapath does not have the fault")
	}
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	s.Agents[w1].WaitPage("/readyz", "")
	s.waitCheck(w1, nil, 0, `warning +fragments .*another tenant, so it drops them .*\n +Remedy: .*3\.5\.5`)
	if f := s.waitFindings("IP fragments", 1)[0]; f.Severity != api.SeverityWarning || !strings.Contains(f.Affects, w1) {
		t.Errorf("kvnet check says %+v", f)
	}
}

func TestFailedChecksReachTheServerAndStopNoAgent(t *testing.T) {
	harness.Long(t)
	const w3 = "w3"
	s := newSite(t, lab.BareConfig{Workers: 3}, 1, agentListen, tlsOnly)
	other := s.occupy(w1, ":6651")
	const remotes = `ovs-appctl -t "$OVS_RUNDIR"/ovsdb.ctl ovsdb-server/`
	const managers = "-remote db:Open_vSwitch,Open_vSwitch,manager_options"
	s.Shell(w2, remotes+"remove"+managers)
	s.Shell(w3, `nft add table inet firewall
		nft add chain inet firewall out '{ type filter hook output priority 0; }'
		nft add rule inet firewall out tcp dport 6654 reject with tcp reset`)
	s.StartAgentsOn(s.Nodes())

	s.waitReason(w1, "TCP port 6651 is in use, and not by the agent's OVSDB manager (remedy: stop")
	s.waitReason(w2, "ovsdb-server does not listen on TCP port 6651")
	s.waitFinding("let the host reach TCP port 6654 of the servers")
	s.waitCheck(w2, nil, 1, `FAILED +ovsdb-port .*does not listen`)
	s.waitCheck(w3, nil, 1, `FAILED +openflow .*refused`)
	for _, a := range s.Agents {
		a.WaitPage("/readyz", "")
		a.WaitPage("/metrics", `kvnet_agent_task_failing{task="preflight"} 1`)
	}

	s.NoError(other.Close())
	s.Shell(w2, remotes+"add"+managers)
	s.Shell(w3, "nft delete table inet firewall")
	s.waitComplete(s.Nodes()...)
	for node, a := range s.Agents {
		a.WaitPage("/metrics", `kvnet_agent_task_failing{task="preflight"} 0`)
		s.waitCheck(node, nil, 0, `ok +ovsdb-port +ovsdb-server listens`, `ok +openflow`, `ok +owner +Open vSwitch is managed by kvnet`, `ok +tls-files +the agent's`)
	}
}

func TestABridgeThatDropsFramesOfVMsIsANodesReason(t *testing.T) {
	harness.Long(t)
	testenv.Prefer(t, testenv.HostSwitch)
	if _, err := os.Stat("/proc/sys/net/bridge"); err != nil {
		t.Skip("the kernel has no br_netfilter")
	}
	s := newSite(t, lab.BareConfig{Workers: 1}, 1, agentListen, tlsOnly)
	s.Shell(w1, `ip link set eth1 down; ip link set eth1 name nic up; ip link add eth1 up type bridge; ip link set nic master eth1
		echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables
		nft add table ip filter
		nft add chain ip filter FORWARD '{ type filter hook forward priority 0; policy drop; }'`)
	s.StartAgentsOn([]string{w1})
	s.waitCheck(w1, nil, 1, `FAILED +uplinks .*br_netfilter`)
	s.waitReason(w1, "br_netfilter")
	s.Agents[w1].WaitPage("/readyz", "")
}

func TestABridgeThatDropsIPv6FailsOnlyWhileANetworkNeedsIt(t *testing.T) {
	harness.Long(t)
	testenv.Prefer(t, testenv.HostSwitch)
	if _, err := os.Stat("/proc/sys/net/bridge"); err != nil {
		t.Skip("the kernel has no br_netfilter")
	}
	s := newSite(t, lab.BareConfig{Workers: 1}, 1, agentListen, tlsOnly)
	s.Shell(w1, `ip link set eth1 down; ip link set eth1 name nic up; ip link add eth1 up type bridge; ip link set nic master eth1
		echo 1 >/proc/sys/net/bridge/bridge-nf-call-ip6tables
		nft add table ip6 filter
		nft add chain ip6 filter FORWARD '{ type filter hook forward priority 0; policy drop; }'`)
	s.StartAgentsOn([]string{w1})
	const warning = `warning +uplinks .*IPv6 packets.*\n +Remedy: .*ip6tables -I FORWARD`
	s.waitCheck(w1, nil, 0, warning)
	network := flatNetwork.Body()
	network["cidr6"] = tenantPrefix6
	s.Create(s.Ctx, "network", network)
	s.waitCheck(w1, nil, 1, `FAILED +uplinks .*IPv6 packets`)
	s.waitFinding("ip6tables -I FORWARD")
	s.Delete("network", flatNetwork.ID)
	s.waitCheck(w1, nil, 0, warning)
}
