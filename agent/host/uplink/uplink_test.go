package uplink

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"golang.org/x/sys/unix"

	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testns"
	"kvnet/model/uplinks"
)

func TestMain(m *testing.M) { testns.Main(m) }

// newHost moves the test's thread to a new namespace that has the NIC eth0.
func newHost(t *testing.T) {
	testenv.NeedRoot(t)
	testenv.NeedPrograms(t, "ip", "nft")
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
		testenv.SkipUntilRelease(t, "make test-release PARTS=modules, whose kernel can run: "+script)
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

// callNetfilter chooses the one tool, if any, to whose hooks br_netfilter passes bridged packets.
func callNetfilter(t *testing.T, tool string) {
	t.Helper()
	for _, name := range []string{"iptables", "ip6tables"} {
		value := "0"
		if name == tool {
			value = "1"
		}
		if err := os.WriteFile("/proc/sys/net/bridge/bridge-nf-call-"+name, []byte(value), 0); err != nil {
			t.Skip("br_netfilter is not loaded:", err)
		}
	}
}

func TestRemedyClearsADroppingForwardPolicy(t *testing.T) {
	chain := func(table, name string) string {
		return fmt.Sprintf(`nft add table %s; nft add chain %[1]s %s '{ type filter hook forward priority 0; policy drop; }'
			nft add rule %[1]s %[2]s iifname br1 accept`, table, name)
	}
	for _, c := range []struct{ name, script, hooks, otherHooks, remedy string }{
		{"ip", chain("ip wall", "through"), "iptables", "ip6tables", "nft insert rule ip "},
		{"ip6", chain("ip6 wall", "through"), "ip6tables", "iptables", "nft insert rule ip6 "},
		{"inet for IPv4", chain("inet wall", "through"), "iptables", "", "nft insert rule inet "},
		{"inet for IPv6", chain("inet filter", "FORWARD"), "ip6tables", "", "nft insert rule inet "},
		{"iptables", "iptables-nft -P FORWARD DROP", "iptables", "ip6tables", "iptables "},
		{"ip6tables", "ip6tables-nft -P FORWARD DROP", "ip6tables", "iptables", "ip6tables "},
	} {
		t.Run(c.name, func(t *testing.T) {
			testenv.NeedPrograms(t, strings.Fields(c.script)[0])
			newHost(t)
			callNetfilter(t, c.otherHooks)
			run(t, "ip link add br0 type bridge\n"+c.script)
			if got := findings(t, "br0", Switch{}); got != "" {
				t.Fatalf("while the chain sees no bridged packets: %s", got)
			}
			callNetfilter(t, c.hooks)
			cause, remedy, found := strings.Cut(findings(t, "br0", Switch{}), "add to the host's firewall: ")
			if !found || !strings.HasPrefix(remedy, c.remedy) || strings.Contains(cause, "IPv6") != (c.hooks == "ip6tables") {
				t.Fatalf("the cause is %q, and the remedy %q", cause, remedy)
			}
			run(t, strings.Replace(remedy, "tables ", "tables-nft ", 1))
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

// sender returns a socket that sends frames out of an interface.
func sender(t *testing.T, intf string) int {
	t.Helper()
	link, err := net.InterfaceByName(intf)
	if err != nil {
		t.Fatal(err)
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err = errors.Join(err, unix.Bind(fd, &unix.SockaddrLinklayer{Ifindex: link.Index})); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	return fd
}

// addTap adds a tap to br0, and returns the side of its VM.
func addTap(t *testing.T, name string) int {
	t.Helper()
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Skip("no taps:", err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	request, err := unix.NewIfreq(name)
	if err != nil {
		t.Fatal(err)
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		t.Fatal(err)
	}
	run(t, "ip link set "+name+" master br0 up")
	return fd
}

// send sends a packet, whose id or flow label tells it from others. from and to are the last bytes of the MACs.
func send(t *testing.T, fd int, ipv6 bool, from, to, id byte) {
	t.Helper()
	ethernet := &layers.Ethernet{SrcMAC: []byte{2, 0, 0, 0, 0, from}, DstMAC: []byte{2, 0, 0, 0, 0, to}, EthernetType: layers.EthernetTypeIPv4}
	var ip gopacket.SerializableLayer = &layers.IPv4{
		Version: 4, TTL: 64, Id: uint16(id), Protocol: 253, SrcIP: []byte{192, 0, 2, from}, DstIP: []byte{192, 0, 2, to},
	}
	if ipv6 {
		ethernet.EthernetType = layers.EthernetTypeIPv6
		ip = &layers.IPv6{
			Version: 6, HopLimit: 64, FlowLabel: uint32(id), NextHeader: 253, SrcIP: []byte{0xfd, 15: from}, DstIP: []byte{0xfd, 15: to},
		}
	}
	frame := gopacket.NewSerializeBuffer()
	err := gopacket.SerializeLayers(frame, gopacket.SerializeOptions{FixLengths: true, ComputeChecksums: true},
		ethernet, ip, gopacket.Payload("data"))
	if err == nil {
		_, err = unix.Write(fd, frame.Bytes())
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestOnlyFramesBetweenTheVethAndTheNICAreUntracked(t *testing.T) {
	t.Run("IPv4", func(t *testing.T) { checkUntracked(t, "iptables", "ip id") })
	t.Run("IPv6", func(t *testing.T) { checkUntracked(t, "ip6tables", "ip6 flowlabel") })
}

// checkUntracked sends the packets of one tool's family. idField is the match for their ids.
func checkUntracked(t *testing.T, tool, idField string) {
	newHost(t)
	callNetfilter(t, tool)
	ipv6 := tool == "ip6tables"
	const host, macvlan, early, late, neighbour, vm = 1, 2, 3, 4, 5, 6 // the last bytes of MACs
	run(t, `ip link add br0 address 02:00:00:00:00:01 type bridge; ip link set eth0 master br0; ip link set br0 up
		nft add table inet host; nft add chain inet host pre '{ type filter hook prerouting priority 0; }'`)
	var id byte
	expect := func(tracked bool, fd int, from, to byte) {
		t.Helper()
		id++
		run(t, fmt.Sprintf(`nft flush chain inet host pre
			nft add rule inet host pre %s %d ct state untracked counter comment false
			nft add rule inet host pre %[1]s %[2]d ct state != untracked counter comment true`, idField, id))
		counted := regexp.MustCompile(`packets [1-9].* comment "(\w+)"`)
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
			send(t, fd, ipv6, from, to, id) // a new port does not forward at once
			if got := counted.FindStringSubmatch(run(t, "nft list chain inet host pre")); got != nil {
				if got[1] != fmt.Sprint(tracked) {
					t.Errorf("from %d to %d: tracked is %s", from, to, got[1])
				}
				return
			}
		}
		t.Fatalf("from %d to %d: nothing arrived", from, to)
	}
	expect(true, addTap(t, "early"), early, neighbour)
	prepare(t, Switch{}, "br0")
	prepare(t, Switch{Interfaces: []string{"kvv0-br0"}}, "br0")
	wire, veth := sender(t, "wire"), sender(t, "kvv0-br0")
	expect(true, wire, neighbour, early)
	expect(false, wire, neighbour, vm)
	expect(false, veth, vm, neighbour)
	expect(true, wire, neighbour, host)
	expect(true, veth, vm, host)

	// These come while the agent is away.
	run(t, "ip link add m0 link br0 address 02:00:00:00:00:02 type macvlan; ip link set m0 up")
	expect(true, addTap(t, "late"), late, neighbour)
	send(t, sender(t, "m0"), ipv6, macvlan, neighbour, 0)
	for _, local := range []byte{late, macvlan} {
		expect(true, wire, neighbour, local)
		expect(true, veth, vm, local)
	}
	if set := run(t, "nft list set bridge kvnet local"); strings.Contains(set, "02:00:00:00:00:05") || strings.Contains(set, "02:00:00:00:00:06") {
		t.Errorf("a MAC from the NIC or the veth pair is in\n%s", set)
	}

	run(t, "ip link add eth1 type veth; ip link set eth1 master br0")
	prepare(t, Switch{Interfaces: []string{"kvv0-br0"}}, "br0")
	expect(true, wire, neighbour, vm)
}

func TestMACsAreThoseOfTheNodesAddressesAndUplinks(t *testing.T) {
	newHost(t)
	run(t, `ip link set eth0 address 02:00:00:00:00:01; ip link add br0 address 02:00:00:00:00:02 type bridge; ip link set eth0 master br0
		ip link add data address 02:00:00:00:00:03 type veth peer name pods; ip link add spare type veth
		ip address add 192.0.2.1/24 dev br0; ip address add 10.0.0.1/24 dev data; ip address add 10.1.0.1/24 dev pods`)
	h, err := ReadHost(Switch{})
	if err != nil {
		t.Fatal(err)
	}
	got := h.MACs([]string{"br0", "spare"}, netip.MustParseAddr("10.0.0.1"), netip.Addr{})
	if want := "[02:00:00:00:00:01 02:00:00:00:00:02 02:00:00:00:00:03]"; fmt.Sprint(got) != want {
		t.Errorf("the MACs are %s, want %s", got, want)
	}
}

func TestLinuxBridgeThatIsAPortAlreadyStaysOne(t *testing.T) {
	newHost(t)
	run(t, "ip link add br0 type bridge")
	if r := prepare(t, Switch{Interfaces: []string{"br0"}}, "br0")["br0"]; r.Kind != uplinks.Device || strings.Contains(run(t, "ip link"), "kvv") {
		t.Errorf("it is reported as %+v, and the host has\n%s", r, run(t, "ip link"))
	}
}

func TestALinuxBridgeIsUpOnlyWhileItForwards(t *testing.T) {
	newHost(t)
	run(t, `ip link add eth1 up type veth peer name wire1; ip link set wire1 up
		ip link add br0 up type bridge; ip link set eth0 master br0; ip link set eth1 master br0`)
	attached := Switch{Interfaces: []string{uplinks.Veth("br0").Inner}}
	// Without the kernel's spanning tree, a port stays in the state that it is given, unless that is blocking.
	const listening, learning, forwarding = "1", "2", "3"
	state := func(port, state string) string { return "bridge link set dev " + port + " state " + state }
	for _, step := range []struct{ script, want string }{
		{"true", "down: false, blocked: [], active: [eth0 eth1]"},
		{state("eth0", listening), "down: false, blocked: [], active: [eth1]"},
		{state("eth1", learning), "down: true, blocked: [eth0 eth1], active: []"},
		{state("eth0", forwarding), "down: false, blocked: [], active: [eth0]"},
		{state("kvv1-br0", learning), "down: true, blocked: [kvv1-br0], active: [eth0]"},
		{state("kvv1-br0", forwarding) + "; ip link set wire down; ip link set wire1 down", "down: true, blocked: [], active: []"},
	} {
		run(t, step.script)
		testenv.Until(t, step.want, func() bool {
			r := prepare(t, attached, "br0")["br0"]
			return fmt.Sprintf("down: %t, blocked: %v, active: %v", r.NoCarrier, r.BlockedPorts, r.ActiveNICs) == step.want
		})
	}
}

func TestTheReportNamesTheActiveNICsInsideAnUplink(t *testing.T) {
	const (
		second = "ip link add eth1 type veth peer name wire1; ip link set wire1 up\n"
		bridge = "ip link add br0 up type bridge; ip link set eth0 master br0"
		bond   = "ip link add bond0 up type bond mode active-backup miimon 100; ip link set eth0 down; ip link set eth0 master bond0; ip link set eth1 master bond0\n"
		swap   = "ip link set bond0 type bond active_slave eth1"
	)
	for name, c := range map[string]struct{ uplink, build, change, before, after string }{
		"a NIC":              {"eth0", "true", "true", "", ""},
		"a bridge":           {"br0", bridge, "ip link set eth0 nomaster; ip link set eth1 master br0 up", "eth0", "eth1"},
		"a bond":             {"bond0", bond, swap, "eth0", "eth1"},
		"a VLAN of a bond":   {"v5", bond + "ip link add v5 link bond0 up type vlan id 5", swap, "eth0", "eth1"},
		"a bond in a bridge": {"br0", bond + "ip link add br0 up type bridge; ip link set bond0 master br0", swap, "eth0", "eth1"},
	} {
		t.Run(name, func(t *testing.T) {
			newHost(t)
			expect := func(script, want string) {
				run(t, script)
				testenv.Until(t, "the active NICs "+want, func() bool {
					return strings.Join(prepare(t, Switch{}, c.uplink)[c.uplink].ActiveNICs, " ") == want
				})
			}
			expect(second+c.build, c.before)
			expect(c.change, c.after)
		})
	}
}
