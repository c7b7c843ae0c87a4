package agent

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket/layers"
	"golang.org/x/sys/unix"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testagent"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

const (
	capturedVM = "vm1-1"
	// The group of addWatched lets only openPort out.
	openPort, closedPort = 7000, 7001
)

var watchedIP = netip.MustParseAddr("10.10.0.13")

// newCaptureSite has a tenant, and captures on both workers.
func newCaptureSite(t *testing.T, servers int) (*site, tenant) {
	t.Helper()
	s := newSite(t, lab.BareConfig{Workers: 2}, servers, agentListen)
	return s, s.enableCaptures()
}

// enableCaptures starts the agents, and returns a tenant whose VMs can be captured.
func (s *site) enableCaptures() tenant {
	s.T.Helper()
	s.StartAgentsOn([]string{w1, w2}, "--capture")
	s.WaitTLSOnly(w1)
	s.WaitTLSOnly(w2)
	s.waitComplete(s.Nodes()...)
	red := s.addTenant(1)
	s.Eventually("a first capture", func() error { return errors.Join(s.tryCapture(capturedVM), s.tryCapture("vm1-2")) })
	return red
}

// addWatched adds the VM "watched" to a tenant on w1. It has no address yet.
func (s *site) addWatched(t tenant) *lab.Host {
	s.T.Helper()
	n := tenantNetwork(fmt.Sprint("net", t.segment), t.segment)
	out := testbed.Object{"direction": "egress", "protocol": "udp", "portRangeMin": openPort, "portRangeMax": openPort}
	s.Create(s.Ctx, "security-group", testbed.GroupBody("strict", out))
	vm := s.PlugVM(s.Ctx, w1, n.Bridge(), lab.HostConfig{Name: "watched", MAC: t.mac(3), InterfaceID: "watched"})
	s.Create(s.Ctx, "port", testbed.PortBody("watched", n.ID, t.mac(3), watchedIP.String(), "", "strict"))
	s.Eventually("its binding", func() error { return s.tryCapture("watched") })
	s.WaitInstalled(s.Ctx)
	return vm
}

func TestACaptureShowsDHCPAndDroppedPacketsButNoOtherVM(t *testing.T) {
	t.Parallel()
	s, red := newCaptureSite(t, 3)
	blue := s.addTenant(2)
	watched := s.addWatched(red)
	sender := s.startCapture("watched")
	receiver := s.startCapture(red.mac(2))

	s.Eventually("a lease", func() error {
		_, err := probe.Lease(s.Ctx, watched.NS, "eth0")
		return err
	})
	sender.waitText("to a closed port", s.sender(watched, vm2IP, closedPort))
	receiver.waitText("to an open port", s.sender(watched, vm2IP, openPort))
	s.sender(watched, vm2IP, closedPort)("to a closed port") // now that the neighbour is known

	// All of these pass the bridge of the watched VM. The other tenant has the same addresses.
	s.sender(blue.vm1, vm2IP, openPort)("of another tenant")
	s.sender(blue.vm1, netip.MustParseAddr("10.10.0.255"), openPort)("of another tenant")
	s.NoError(probe.Ping(s.Within(timeout), blue.vm1.NS, vm2IP))
	receiver.waitText("of a neighbour", s.sender(red.vm1, vm2IP, openPort))
	for _, c := range []*capture{sender, receiver} {
		c.waitText("the marker", s.sender(watched, vm2IP, openPort))
		c.interrupt()
	}

	if hasText(receiver.packets(), "to a closed port") {
		t.Error("the group has not dropped the packet")
	}
	var exchange []layers.DHCPMsgType
	for _, p := range sender.packets() {
		if dhcp, ok := p.Layer(layers.LayerTypeDHCPv4).(*layers.DHCPv4); ok {
			i := slices.IndexFunc(dhcp.Options, func(o layers.DHCPOption) bool { return o.Type == layers.DHCPOptMessageType })
			exchange = append(exchange, layers.DHCPMsgType(dhcp.Options[i].Data[0]))
			continue
		}
		frame := p.LinkLayer().(*layers.Ethernet)
		own := frame.SrcMAC.String() == red.mac(3) || frame.DstMAC.String() == red.mac(3)
		flooded := frame.DstMAC[0]&1 != 0 && frame.SrcMAC[4] == byte(red.segment)
		if !own && !flooded {
			t.Errorf("the capture has a packet of another VM: %s", p)
		}
	}
	for _, step := range []layers.DHCPMsgType{layers.DHCPMsgTypeDiscover, layers.DHCPMsgTypeOffer, layers.DHCPMsgTypeRequest, layers.DHCPMsgTypeAck} {
		if !slices.Contains(exchange, step) {
			t.Errorf("the capture has the DHCP messages %v, and no %s", exchange, step)
		}
	}
	s.waitLog(s.Servers[2].LogFile(), "capture started")
}

func TestACaptureEndsAtItsLimits(t *testing.T) {
	t.Parallel()
	s, red := newCaptureSite(t, 1)
	send := s.sender(red.vm1, vm2IP, openPort)

	counted := s.startCapture(vm1IP.String(), "--udp", fmt.Sprint(openPort), "--count=2", "--snaplen=60")
	s.sender(red.vm1, vm2IP, closedPort)("filtered")
	for range 3 {
		send(strings.Repeat("x", 1000))
	}
	counted.waitEnd("the count of 2 is reached")
	packets := counted.packets()
	if len(packets) != 2 {
		t.Errorf("%d packets, want 2", len(packets))
	}
	for _, p := range packets {
		if info := p.Metadata(); info.CaptureLength != 60 || info.Length != 1042 || time.Since(info.Timestamp).Abs() > time.Hour {
			t.Errorf("want 60 of 1042 bytes, and the present time: %+v", info.CaptureInfo)
		}
	}

	s.startCapture(capturedVM, "--duration=1s").waitEnd("the time limit of 1s is reached")

	sized := s.startCapture(capturedVM, "--size=1")
	s.Eventually("the size limit", func() error {
		send(strings.Repeat("x", 60000))
		text, err := os.ReadFile(sized.messages)
		return errors.Join(err, testsite.Contains(string(text), "Ended"))
	})
	sized.waitEnd("the size limit of 1 MB is reached")
	file, err := os.Stat(sized.pcap)
	s.NoError(err)
	if file.Size() > 1_000_000 || file.Size() < 990_000 || file.Mode().Perm() != 0o600 || len(sized.packets()) == 0 {
		t.Errorf("the file has %d bytes and the mode %s", file.Size(), file.Mode())
	}
	if out, err := s.captureCommand(capturedVM, "-w", sized.pcap).CombinedOutput(); err == nil || testsite.Contains(string(out), "file exists") != nil {
		t.Errorf("a capture to an existing file: %v\n%s", err, out)
	}

	// As with "| head", and although the VM is quiet.
	reader, writer, err := os.Pipe()
	s.NoError(err)
	piped := s.startCaptureTo(writer, capturedVM, "--tcp=1", "-w", "-")
	s.NoError(errors.Join(writer.Close(), reader.Close()))
	piped.waitEnd("the reader has closed the output")
}

func TestACaptureEndsWhenTheInterfaceIsNoLongerTheVMs(t *testing.T) {
	t.Parallel()
	s, red := newCaptureSite(t, 1)
	send := s.sender(red.vm1, vm2IP, openPort)
	attach := func(mac string) {
		s.Shell(w1, fmt.Sprintf(`ovs-vsctl set interface %s 'external_ids:attached-mac="%s"'`, red.vm1.Tap, mac))
	}

	c := s.startCapture(capturedVM)
	c.waitText("of the first VM", send)
	// The server would end the capture too, but it may learn of the change late. So the agent must see it alone.
	s.NoError(s.Servers[0].Signal(unix.SIGSTOP))
	attach(red.mac(9))
	send("of the next VM")
	s.waitLog(s.Agents[w1].Path("agent.log"), "the VM's interface is gone")
	s.NoError(s.Servers[0].Signal(unix.SIGCONT))
	c.waitEnd("the VM's interface is gone")
	if hasText(c.packets(), "of the next VM") {
		t.Error("the capture has a packet of the interface's next VM")
	}
	attach(red.mac(1))
	s.Eventually("the binding", func() error { return s.tryCapture(capturedVM) })

	c = s.startCapture(capturedVM)
	n := tenantNetwork("net1", red.segment)
	target := n.Guest("target", red.mac(1), vm1IP.String())
	target.InterfaceID = capturedVM
	s.PlugVM(s.Ctx, w2, n.Bridge(), target)
	s.WaitInstalled(s.Ctx)
	s.Shell(w1, "ovs-vsctl del-port "+red.vm1.Tap)
	c.waitEnd("the VM") // has migrated, unless its interface goes before the server knows the target

	c = s.startCapture("vm1-2")
	s.Delete("port", red.mac(2))
	c.waitEnd("the port was deleted")

	s.Create(s.Ctx, "port", testbed.PortBody("stopped", n.ID, red.mac(4), "10.10.0.14", ""))
	s.waitRefusal("stopped", "is not bound to an interface")
}

func TestClientsThatStopReadingFreeTheirSlots(t *testing.T) {
	testenv.Repeat(t, testenv.ImageUserspace, testenv.Short)
	t.Parallel()
	binary := server.Binary
	readerTimeout := "20s"
	if testing.Short() {
		readerTimeout = "5s"
		binary = binaryWith(t, "KVNET_TEST_READER_TIMEOUT="+readerTimeout)
	}
	s := newSiteWithBinary(t, binary, lab.BareConfig{Workers: 2}, 1, agentListen)
	red := s.enableCaptures()

	// One is the command, whose pipe is not read. The other is a program that does not read its socket.
	reader, writer, err := os.Pipe()
	s.NoError(err)
	defer reader.Close()
	defer writer.Close()
	command := s.startCaptureTo(writer, capturedVM, "-w", "-")
	request, err := http.NewRequestWithContext(s.Ctx, http.MethodPost, "http://"+s.Servers[0].REST+"/kvnet/v1/capture?seconds=600&vm="+capturedVM, nil)
	s.NoError(err)
	request.SetBasicAuth("onos", "rocks")
	response, err := (&http.Transport{DialContext: s.Servers[0].NS.Dial}).RoundTrip(request)
	s.NoError(err)
	defer response.Body.Close()

	s.waitRefusal(capturedVM, "node w1: it runs 2 captures already")
	s.NoError(s.tryCapture("vm1-2")) // on another node

	// The packets fill all buffers. They stay far from the size limit, because a full path takes no more.
	send := s.sender(red.vm1, vm2IP, openPort)
	length := 60000
	leaks, err := s.Node(w1).LeaksFragments(s.Ctx)
	s.NoError(err)
	if leaks {
		length = 1300 // a flood of fragments has crashed such a switch
	}
	harness.Eventually(t, ovs.Patience(3*time.Minute), "both captures end", func() error {
		for range 600000 / length {
			send(strings.Repeat("x", length))
		}
		log, err := os.ReadFile(s.Agents[w1].Path("agent.log"))
		if running := strings.Count(string(log), "capture started") - strings.Count(string(log), "capture ended"); running > 0 {
			return fmt.Errorf("%d are running", running)
		}
		if strings.Contains(string(log), "size limit") {
			t.Fatal("a capture has ended by its size")
		}
		return err
	})
	command.waitMessage("the output was not read for " + readerTimeout)
	for _, c := range []*capture{s.startCapture(capturedVM), s.startCapture(capturedVM)} {
		c.waitText("afterwards", send)
	}
	s.NoError(probe.Ping(s.Within(timeout), red.vm1.NS, vm2IP))
}

var permittedCapabilities = regexp.MustCompile(`CapPrm:\s*(\w+)`)

func (s *site) hasNetRaw(a *testagent.Process) bool {
	s.T.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", a.Cmd.Process.Pid))
	s.NoError(err)
	permitted, err := strconv.ParseUint(string(permittedCapabilities.FindSubmatch(status)[1]), 16, 64)
	s.NoError(err)
	return permitted&(1<<unix.CAP_NET_RAW) != 0
}

func TestCapturesAreOffUntilEnabledAndThenOnlyForServers(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.BareConfig{Workers: 2}, 1, agentListen)
	s.StartAgentsOn([]string{w1})
	s.WaitTLSOnly(w1)
	s.waitComplete(s.Nodes()...)
	s.addTenant(1)
	a := s.Agents[w1]
	managementIP := strings.TrimPrefix(s.Shell(w1, "ovs-vsctl --bare --columns=target list manager"), "pssl:6651:")
	address := managementIP + ":8185"

	s.waitRefusal("vm1-2", "node w2 has no agent")
	s.waitRefusal(capturedVM, "captures are off on node w1")
	if _, err := s.Servers[0].NS.Dial(s.Ctx, "tcp", address); !errors.Is(err, unix.ECONNREFUSED) {
		t.Errorf("the port is not closed: %v", err)
	}
	if s.hasNetRaw(a) {
		// The race detector needs cgo, with which Go cannot change all threads.
		s.waitLog(a.Path("agent.log"), "capset: operation not supported")
	}

	a.Kill()
	a.Flags = []string{"--capture"}
	a.Start()
	s.Eventually("a capture", func() error { return s.tryCapture(capturedVM) })

	node, err := tls.LoadX509KeyPair(a.Path("agent/node.pem"), a.Path("agent/node.pem"))
	s.NoError(err)
	for name, certificates := range map[string][]tls.Certificate{"no certificate": nil, "a node's certificate": {node}} {
		client := &http.Client{Timeout: timeout, Transport: &http.Transport{
			DialContext: s.Servers[0].NS.Dial, TLSClientConfig: &tls.Config{Certificates: certificates, InsecureSkipVerify: true},
		}}
		if response, err := client.Post("https://"+address+"/v1/capture", "application/json", nil); err == nil {
			response.Body.Close()
			t.Errorf("a client with %s gets the response %s", name, response.Status)
		}
	}

	c := s.startCapture(capturedVM)
	a.Kill()
	c.waitMessage("capture broke off: the agent of node w1")
	if c.cmd.Wait() == nil {
		t.Error("a capture that breaks off succeeds")
	}
	s.waitRefusal(capturedVM, "the agent of node w1 is not reachable at TCP port 8185")
}
