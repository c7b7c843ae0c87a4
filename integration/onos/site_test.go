package onos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/southbound/openflow/wire"
)

const (
	onosIP      = "192.0.2.102"
	onosTarget  = "tcp:" + onosIP + ":6653"
	kvnetTarget = "tcp:" + lab.ServerIP + ":6653"
	onosCookies = "0x000e000000000000/0xffff000000000000"
	// switches is the number of bridges that have a controller.
	switches = 11
)

// inLab replaces the recording's management addresses and uplink by the lab's.
var inLab = strings.NewReplacer(`"10.99.0.1"`, `"192.0.2.11"`, `"10.99.0.2"`, `"192.0.2.12"`, `"10.99.0.3"`, `"192.0.2.3"`, "eth-external", lab.IntfFlat)

// site is the recorded site at step 4 of the migration: ONOS has stopped, and kvnet knows nothing yet.
type site struct {
	*harness.Bare
	t    *testing.T
	ctx  context.Context
	onos *netns.NS
}

func newSite(t *testing.T) *site {
	t.Helper()
	ctx := harness.Context(t, ovs.Patience(10*time.Minute))
	s := &site{t: t, ctx: ctx, Bare: harness.StartBare(t, ctx, lab.BareConfig{Gateways: 1, Workers: 2},
		harness.Options{SecurityGroups: "onos", Args: []string{"--guard=false"}})}
	s.must(s.Stop())
	var err error
	s.onos, err = s.AddServer(ctx, "onos", onosIP)
	s.must(err)
	for node, dataIP := range map[string]string{"gw1": "10.0.0.3", "w1": "10.0.0.1", "w2": "10.0.0.2"} {
		s.load(s.Node(node), dataIP)
	}
	for _, vm := range []struct {
		name, node, bridge, network string
		host                        int
		vlan                        uint16
	}{
		{"a1", "w1", "br-int-0003e8", "10.10.0", 11, 0}, {"a2", "w2", "br-int-0003e8", "10.10.0", 12, 0},
		{"a3", "w1", "br-int-0003e8", "10.10.0", 13, 0}, {"b1", "w2", "br-int-0007d0", "10.20.0", 14, 0},
		{"f1", "w1", "br-int", "172.16.0", 21, 0}, {"f2", "w2", "br-int", "172.16.0", 22, 0},
		{"v1", "w1", "br-int", "192.168.100", 31, 100}, {"v2", "w2", "br-int", "192.168.100", 32, 100},
	} {
		s.serve(s.PlugVM(ctx, vm.node, vm.bridge, lab.HostConfig{Name: vm.name, MAC: fmt.Sprint("fa:16:3e:00:00:", vm.host),
			Address: fmt.Sprintf("%s.%d/24", vm.network, vm.host), Gateway: vm.network + ".1", VLAN: vm.vlan, MTU: 1400}))
	}
	s.serve(s.PlugLANHost(ctx, lab.HostConfig{Name: "router", MAC: lab.PeerMAC, Address: lab.PeerIP + "/24", Extra: []string{lab.InternetIP + "/32"}}))
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) serve(h *lab.Host) { harness.ServeTCP(s.t, h.NS, netip.MustParseAddrPort("0.0.0.0:80")) }

func (s *site) recorded(name string) string {
	text, err := os.ReadFile(filepath.Join("testdata", name))
	s.must(err)
	return inLab.Replace(string(text))
}

func (s *site) file(name, text string) string {
	name = filepath.Join(s.Lab.Dir, name)
	s.must(os.WriteFile(name, []byte(text), 0o600))
	return name
}

func (s *site) shell(n *lab.Node, script string) string {
	s.t.Helper()
	out, err := n.Shell(s.ctx, script)
	s.must(err)
	return out
}

// load gives a host its recorded tunnel address, bridges, groups and rules.
func (s *site) load(n *lab.Node, dataIP string) {
	device := "br-phy"
	if ovs.InKernel() {
		device = "eth0"
	}
	s.must(n.NS.Batch(s.ctx, fmt.Sprintf("address flush dev %s\naddress add %s/24 dev %[1]s\n", device, dataIP)))
	s.shell(n, fmt.Sprintf("datapath=%s onos=%s\n%s", cmp.Or(os.Getenv(ovs.DatapathVariable), "netdev"), onosTarget, s.recorded(n.Name+".sh")))
	for _, section := range strings.Split(s.recorded(n.Name+".flows"), "## ")[1:] {
		bridge, _, _ := strings.Cut(section, "\n")
		var groups, rules string
		for line := range strings.Lines(section) {
			if strings.HasPrefix(line, " group_id=") {
				groups += line
			} else if strings.HasPrefix(line, " cookie=") {
				rules += line
			}
		}
		if rules != "" {
			s.shell(n, fmt.Sprintf("ovs-ofctl -O OpenFlow14 add-groups %s %s; ovs-ofctl -O OpenFlow14 add-flows %[1]s %[3]s",
				bridge, s.file("groups", groups), s.file("rules", rules)))
		}
	}
}

// kvnet runs a command in a namespace.
func (s *site) kvnet(ns *netns.NS, args ...string) (string, error) {
	binary, err := server.Binary()
	s.must(err)
	cmd := ns.Command(s.ctx, binary, args...)
	cmd.Env = append(os.Environ(), "KVNET_PASSWORD=rocks", "GORACE=atexit_sleep_ms=0")
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("kvnet %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

func (s *site) client(args ...string) (string, error) {
	return s.kvnet(s.ServerNS, append(args, "--url", "http://"+s.REST)...)
}

// host runs kvnet host save or kvnet host restore.
func (s *site) host(node, command string) (string, error) {
	n := s.Node(node)
	return s.kvnet(n.NS, "host", command, filepath.Join(n.Dir, "onos.json"), "--ovs-run-dir", n.Dir)
}

// onHosts runs host on all hosts at once.
func (s *site) onHosts(command string) {
	s.t.Helper()
	errs := make(chan error)
	for _, node := range s.Nodes() {
		go func() {
			out, err := s.host(node, command)
			if err == nil && !strings.Contains(out, "allowExtraneousRules true") {
				err = fmt.Errorf("%s on %s does not mention allowExtraneousRules:\n%s", command, node, out)
			}
			errs <- err
		}()
	}
	var err error
	for range s.Nodes() {
		err = errors.Join(err, <-errs)
	}
	s.must(err)
}

func (s *site) pointAt(target string) {
	for _, node := range s.Nodes() {
		s.shell(s.Node(node), `for b in $(ovs-vsctl list-br); do [ -z "$(ovs-vsctl get-controller $b)" ] || ovs-vsctl set-controller $b `+target+`; done`)
	}
}

// adopt does steps 5 to 7 with a new kvnet cluster.
func (s *site) adopt() {
	s.t.Helper()
	s.ManageBridges = false
	s.must(errors.Join(os.RemoveAll(s.DataDir()), s.Start(s.ctx)))
	s.pointAt(kvnetTarget)
	s.Eventually("all switches hold ONOS's rules", func() error {
		var list struct{ Switches []struct{ LastError string } }
		err := s.Read(s.ctx, "/kvnet/v1/switches", &list)
		if err == nil && strings.Count(fmt.Sprint(list), "rules of ONOS") != switches {
			err = fmt.Errorf("%+v", list)
		}
		return err
	})
	_, err := s.client("import", "--from", s.file("import.json", s.recorded("import.json")), "--yes")
	s.must(err)
	s.WaitHealthy(s.ctx)
	_, err = s.client("adopt", "--cookie", onosCookies, "--yes")
	s.must(err)
	s.expectTraffic("after step 7")
}

// manage restarts kvnet so that it takes over the bridges.
func (s *site) manage() {
	s.t.Helper()
	s.must(s.Stop())
	s.ManageBridges = true
	s.must(s.Start(s.ctx))
}

// finish does step 8.
func (s *site) finish() {
	s.t.Helper()
	s.manage()
	s.Eventually("kvnet has taken over the bridges", func() error {
		for _, node := range s.Nodes() {
			if got, err := s.Node(node).Get(s.ctx, "bridge", "br-int", "protocols"); err != nil || strings.Contains(got, "OpenFlow14") {
				return errors.Join(err, fmt.Errorf("br-int of %s has %s", node, got))
			}
		}
		_, err := s.client("check")
		return err
	})
	s.expectTraffic("after step 8")
}

// connect waits for a TCP connection to port 80, and checks the client's address as the server saw it.
func (s *site) connect(when, from, to, seenAs string) {
	s.t.Helper()
	s.Eventually(fmt.Sprintf("%s, %s reaches %s", when, from, to), func() error {
		ctx, cancel := context.WithTimeout(s.ctx, ovs.Patience(time.Second))
		defer cancel()
		seen, err := probe.AskTCP(ctx, s.Bare.Lab.Host(from).NS, 0, netip.AddrPortFrom(netip.MustParseAddr(to), 80))
		if err == nil && seen.Addr().String() != seenAs {
			err = fmt.Errorf("it is seen as %s, want %s", seen.Addr(), seenAs)
		}
		return err
	})
}

// expectTraffic tries each kind of path that ONOS forwarded.
func (s *site) expectTraffic(when string) {
	s.t.Helper()
	s.FlushFlowCaches(s.ctx)
	for _, path := range [][3]string{
		{"a1", "10.10.0.12", "10.10.0.11"}, {"a1", "10.20.0.14", "10.10.0.11"}, {"f1", "172.16.0.22", "172.16.0.21"}, {"v1", "192.168.100.32", "192.168.100.31"},
		{"b1", lab.InternetIP, "172.16.0.100"}, {"router", "172.16.0.131", lab.PeerIP}, {"router", "172.16.0.132", lab.PeerIP},
	} {
		s.connect(when, path[0], path[1], path[2])
	}
}

// state returns the sorted lines of all that a migration changes on the hosts.
func (s *site) state() (lines []string) {
	s.t.Helper()
	for _, node := range s.Nodes() {
		for line := range strings.Lines(s.shell(s.Node(node), `
			list() { ovs-vsctl --format=csv --no-headings --columns=$2 list $1; }
			list open_vswitch external_ids
			list bridge name,protocols,fail_mode,other_config,external_ids
			list controller target,connection_mode,max_backoff,inactivity_probe,external_ids
			list port name,tag,protected,external_ids
			list interface name,type,ofport,options,external_ids
			for b in $(ovs-vsctl list-br); do
				for dump in "--no-stats dump-flows" dump-groups dump-meters; do ovs-ofctl -O OpenFlow13 $dump $b | sed "s/^/$b /"; done
			done`)) {
			lines = append(lines, node+" "+line)
		}
	}
	slices.Sort(lines)
	return lines
}

func (s *site) expectState(want []string) {
	s.t.Helper()
	got := s.state()
	if slices.Equal(got, want) {
		return
	}
	only := func(a, b []string) string {
		return strings.Join(slices.DeleteFunc(slices.Clone(a), func(line string) bool { return slices.Contains(b, line) }), "")
	}
	s.t.Fatalf("the hosts have %d lines, want %d. Left over:\n%sMissing:\n%s", len(got), len(want), only(got, want), only(want, got))
}

// expectONOSAccepted listens at ONOS's address, and requests the role MASTER of every switch as ONOS does: with generation id 0.
func (s *site) expectONOSAccepted() {
	s.t.Helper()
	var l *net.TCPListener
	s.must(s.onos.Do(func() (err error) {
		l, err = net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.MustParseAddrPort(onosIP+":6653")))
		return err
	}))
	defer l.Close()
	deadline := time.Now().Add(ovs.Patience(harness.Timeout))
	s.must(l.SetDeadline(deadline))
	for accepted := 0; accepted < switches; {
		conn, err := l.Accept()
		s.must(err)
		defer conn.Close() // a switch that keeps its connection is accepted only once
		s.must(conn.SetDeadline(deadline))
		if err := s.requestMaster(conn); err != nil { // a switch abandons a slow handshake, and connects again
			s.t.Logf("the switch at %s: %v", conn.RemoteAddr(), err)
			continue
		}
		accepted++
	}
}

// requestMaster fails the test if a switch refuses the role. It returns errors of the connection.
func (s *site) requestMaster(conn net.Conn) error {
	s.t.Helper()
	_, err := conn.Write(append([]byte{wire.Version, wire.TypeHello, 0, 8, 0, 0, 0, 1,
		wire.Version, wire.TypeRoleRequest, 0, 24, 0, 0, 0, 2, 0, 0, 0, byte(wire.RoleMaster)}, make([]byte, 12)...))
	var h wire.Header
	for r := wire.NewReader(conn); err == nil && (h.XID != 2 || h.Type != wire.TypeRoleReply); {
		if h, _, err = r.Next(); err == nil && h.Type == wire.TypeError {
			s.t.Fatalf("the switch at %s rejects ONOS as its master", conn.RemoteAddr())
		}
	}
	return err
}
