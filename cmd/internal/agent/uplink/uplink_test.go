package uplink

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"kvnet/internal/testns"
	"kvnet/internal/uplinks"
)

func TestMain(m *testing.M) { testns.Main(m) }

// newHost moves the test's thread to a new namespace that has the NIC eth0.
func newHost(t *testing.T) {
	runtime.LockOSThread() // never unlocked, so that the thread ends with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	run(t, "ip link add eth0 type veth peer name wire; ip link set eth0 up; ip link set wire up")
}

func run(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if text := string(out); strings.Contains(text, "Unknown device type") || strings.Contains(text, "not supported") {
		t.Skipf("the kernel lacks what this needs: %s", script)
	}
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

func findings(t *testing.T, name string, s Switch) (text string) {
	t.Helper()
	all, err := Inspect([]string{name}, s)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range all[0].Findings {
		text += fmt.Sprintf("refused=%t %s\n", f.Refused, f)
	}
	return text
}

func TestFindings(t *testing.T) {
	const bridge = "ip link add br0 type bridge; ip link set eth0 master br0\n"
	const bond = "ip link add bond0 type bond; ip link set eth0 down; ip link set eth0 master bond0\n"
	for _, c := range []struct{ name, script, uplink, want string }{
		{"link-local IPv6", "ip address add fe80::1/64 dev eth0", "eth0", ""},
		{"IPv4", "ip address add 192.0.2.1/24 dev eth0", "eth0", "refused=true uplink eth0 has the address 192.0.2.1/24, which the host would lose: move"},
		{"unique local IPv6", "ip address add fd00::1/64 dev eth0", "eth0", "refused=true uplink eth0 has the address fd00::1/64"},
		{"the peer's address", "ip address add 192.0.2.1/24 dev wire", "eth0", ""},
		{"macvlan", "ip link add m0 link eth0 type macvlan; ip address add 192.0.2.1/24 dev m0", "eth0", "has the address 192.0.2.1/24 on m0"},
		{"VLAN subinterface", "ip link add v5 link eth0 type vlan id 5; ip address add 192.0.2.1/24 dev v5", "eth0", ""},
		{"VLAN of a NIC with an address", "ip link add v5 link eth0 type vlan id 5; ip address add 192.0.2.1/24 dev eth0", "v5", ""},
		{"port of a bridge", bridge, "eth0", "refused=true uplink eth0 is a port of the bridge br0, which would lose it: name br0"},
		{"port of a bond", bond, "eth0", "is a port of the bond bond0"},
		{"bond with an address", bond + "ip address add 192.0.2.1/24 dev bond0", "bond0", "refused=true uplink bond0 has the address"},
		{"missing", "", "eth7", "refused=true uplink eth7 does not exist"},
		{"bridge with an address", bridge + "ip address add 192.0.2.1/24 dev br0", "br0", ""},
		{"VLAN filtering", bridge + "ip link set br0 type bridge vlan_filtering 1", "br0", "refused=false uplink br0 filters VLANs"},
	} {
		t.Run(c.name, func(t *testing.T) {
			newHost(t)
			run(t, c.script)
			if got := findings(t, c.uplink, Switch{}); !strings.Contains(got, c.want) || c.want == "" && got != "" {
				t.Errorf("findings %q, want %q", got, c.want)
			}
		})
	}
}

func TestRemedyClearsADroppingForwardPolicy(t *testing.T) {
	for name, script := range map[string]string{
		"nft":      "nft add table inet wall; nft add chain inet wall through '{ type filter hook forward priority 0; policy drop; }'; nft add rule inet wall through iifname br1 accept",
		"iptables": "iptables-nft -P FORWARD DROP",
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := exec.LookPath(strings.Fields(script)[0]); err != nil {
				t.Skip(err)
			}
			newHost(t)
			const setting = "/proc/sys/net/bridge/bridge-nf-call-iptables"
			if err := os.WriteFile(setting, []byte("0"), 0); err != nil {
				t.Skip("br_netfilter is not loaded:", err)
			}
			run(t, "ip link add br0 type bridge\n"+script)
			if got := findings(t, "br0", Switch{}); got != "" {
				t.Fatalf("without br_netfilter: %s", got)
			}
			run(t, "echo 1 >"+setting)
			_, remedy, found := strings.Cut(findings(t, "br0", Switch{}), "add to the host's firewall: ")
			if !found || !strings.HasPrefix(remedy, name) {
				t.Fatalf("the remedy is %q", remedy)
			}
			run(t, strings.Replace(remedy, "iptables", "iptables-nft", 1))
			if got := findings(t, "br0", Switch{}); got != "" {
				t.Errorf("after the remedy: %s", got)
			}
		})
	}
}

func prepare(t *testing.T, s Switch, names ...string) uplinks.Reports {
	t.Helper()
	h, err := ReadHost(s)
	if err != nil {
		t.Fatal(err)
	}
	reports, err := h.Prepare(names)
	if err != nil {
		t.Fatal(err)
	}
	return reports
}

func TestVethFollowsItsBridge(t *testing.T) {
	newHost(t)
	const bridge = "a-long-bridge"
	const add = "ip link add " + bridge + " type bridge; ip link set eth0 master " + bridge
	run(t, "ip link set eth0 mtu 1400\n"+add)
	veth := uplinks.Veth(bridge)
	expect := func(link string, texts ...string) {
		t.Helper()
		got := run(t, "ip -d link show "+link)
		for _, text := range texts {
			if !strings.Contains(got, text) {
				t.Fatalf("%q is not in\n%s", text, got)
			}
		}
	}
	prepare(t, Switch{}, bridge)
	expect(veth.Outer, "mtu 1400", "master "+bridge, "ether fe:ff:", "mcast_router 2")
	expect(veth.Inner, "<BROADCAST,MULTICAST>")
	attached := Switch{Interfaces: []string{veth.Inner}}
	run(t, "ip link set eth0 mtu 9000")
	prepare(t, attached, bridge)
	expect(veth.Inner, "NOARP,UP", "mtu 9000")
	expect(bridge, "mtu 9000", "UP")
	run(t, "ip link del "+bridge+"\n"+add+"; ip link set wire down")
	if r := prepare(t, attached, bridge)[bridge]; !r.NoCarrier {
		t.Errorf("without a carrier the report is %+v", r)
	}
	expect(veth.Outer, "master "+bridge, "mcast_router 2")
	if bridgesUseNetfilter() {
		run(t, "nft flush table bridge kvnet")
		prepare(t, attached, bridge)
		if rules := run(t, "nft list table bridge kvnet"); strings.Count(rules, "notrack") != 2 {
			t.Errorf("the table is\n%s", rules)
		}
	}
	prepare(t, attached)
	if links := run(t, "ip link; nft list tables"); strings.Contains(links, "kv") {
		t.Errorf("without the uplink:\n%s", links)
	}
}

func TestLinuxBridgeThatIsAPortAlreadyStaysOne(t *testing.T) {
	newHost(t)
	run(t, "ip link add br0 type bridge")
	if r := prepare(t, Switch{Interfaces: []string{"br0"}}, "br0")["br0"]; r.Kind != uplinks.Device || strings.Contains(run(t, "ip link"), "kvv") {
		t.Errorf("it is reported as %+v, and the host has\n%s", r, run(t, "ip link"))
	}
}
