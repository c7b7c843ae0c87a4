package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/internal/manual"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/northbound/api"
)

// The test follows docs/tasks/vlan.md#a-trunk with the real plugin.
func TestAPhysicalTrunkSharesTheUplink(t *testing.T) {
	harness.Long(t)
	testenv.Need(t, testenv.KernelDatapath) // only the kernel of make test-shipped is sure to filter VLANs
	s := newHosts(t, lab.BareConfig{Workers: 2})
	page := []byte(manual.Task(t, "vlan#a-trunk"))
	s.addLinuxBridge(w1, "br0", lab.IntfFlat)
	s.putNodes(http.MethodPost, "flt", map[string]string{w1: "br0"}, false)
	s.StartAgentsOn(s.Nodes())
	s.WaitHealthy(s.Ctx)
	inTrunk := s.addPair(testbed.Network{ID: "office", CIDR: "198.51.100.0/24", Type: model.NetworkVLAN, Segment: 100})
	s.Shell(w1, string(regexp.MustCompile("(?s)```sh\n(.*?)```").FindSubmatch(page)[1]))
	s.ping(inTrunk)
	s.Shell(w1, "ip link del kvv1-br0") // A reboot does that too.
	s.ping(inTrunk)

	plugin, err := filepath.Abs("../../bin/cni-plugins/bridge")
	s.NoError(err)
	call := lab.CNICall{Binary: plugin, IfName: "net1"}
	call.Container, err = s.AddNamespace(s.Ctx, "appliance")
	s.NoError(err)
	s.NoError(json.Unmarshal(regexp.MustCompile("config: '(.*)'").FindSubmatch(page)[1], &call.Config))
	_, err = s.Node(w1).CNI(s.Ctx, "ADD", call)
	s.NoError(err)
	s.NoError(call.Container.Batch(s.Ctx, "link add link net1 name office up type vlan id 100\naddress add 198.51.100.9/24 dev office\n"))
	pingVMs := func() {
		for _, ip := range inTrunk.addresses {
			s.NoError(probe.Ping(s.Within(timeout), call.Container, ip))
		}
	}
	pingVMs()

	guest := s.Watch("the guest", call.Container, "net1")
	wire := s.WatchUplink(w1, lab.SegmentProvider)
	for _, c := range []struct {
		tags []uint16
		want int
	}{{[]uint16{109}, 1}, {[]uint16{110}, 0}, {[]uint16{1}, 0}, {nil, 0}} {
		token := s.NewToken()
		s.NoError(guest.FrameAs(s.NewMAC(), testsite.BroadcastMAC, c.tags...)(token))
		pingVMs()
		if got := len(wire.Received(token)); got != c.want {
			t.Errorf("with the tags %v, %d frames leave the node, want %d", c.tags, got, c.want)
		}
	}

	s.Create(s.Ctx, "network", testbed.Network{ID: "later", CIDR: "203.0.113.0/24", Type: model.NetworkVLAN, Segment: 200}.Body())
	s.followVLANRemedy(200, "bridge vlan add dev eth1 vid 200")
}

// followVLANRemedy waits until kvnet check prints a command for a VLAN that w1 drops, runs it, and waits for the warning to end.
func (s *site) followVLANRemedy(vlan uint32, want string) {
	s.T.Helper()
	remedy := func() string {
		var report api.Checkup
		s.NoError(s.Read(s.Ctx, "/kvnet/v1/check", &report))
		for _, f := range report.Findings {
			if strings.HasSuffix(f.Found, fmt.Sprint("drops VLAN ", vlan)) {
				return f.Cure
			}
		}
		return ""
	}
	var command string
	s.Eventually("the remedy "+want, func() error {
		text := remedy()
		if _, command, _ = strings.Cut(text, "on "+w1+": "); command != want {
			return fmt.Errorf("it is %q", text)
		}
		return nil
	})
	s.Shell(w1, command)
	s.Eventually("the end of that warning", func() error {
		if text := remedy(); text != "" {
			return errors.New(text)
		}
		return nil
	})
}

func TestThePrintedCommandLetsADroppedVLANPass(t *testing.T) {
	testenv.Need(t, testenv.KernelDatapath) // only the kernel of make test-shipped is sure to filter VLANs
	s := newHosts(t, lab.BareConfig{Workers: 2})
	s.Shell(w1, "ip link add br0 up type bridge vlan_filtering 1; ip link set eth1 master br0; bridge vlan add dev eth1 vid 99")
	s.putNodes(http.MethodPost, "flt", map[string]string{w1: "br0"}, false)
	s.StartAgentsOn(s.Nodes())
	s.WaitHealthy(s.Ctx)
	// This is what v0.9.0 has left if the NIC got a VLAN after the copy.
	const partialCopy = "bridge vlan add dev eth1 vid 101; ip link set kvv1-br0 alias ''"
	for i, c := range []struct{ before, command string }{
		{"true", "bridge vlan add dev eth1 vid 100"},
		{partialCopy, "bridge vlan add dev kvv1-br0 vid 101"},
		{"true", "bridge vlan add dev eth1 vid 102 && bridge vlan add dev kvv1-br0 vid 102"},
		{"bridge vlan add dev kvv1-br0 vid 103", "bridge vlan add dev eth1 vid 103"},
	} {
		s.Agents[w1].Kill()
		s.Shell(w1, c.before)
		s.Agents[w1].Start()
		vlan := uint32(100 + i)
		network := testbed.Network{ID: fmt.Sprint("vlan", vlan), CIDR: fmt.Sprintf("10.%d.0.0/24", vlan), Type: model.NetworkVLAN, Segment: vlan}
		vms := s.plugPair(network)
		s.followVLANRemedy(vlan, c.command)
		s.ping(vms)
	}
}

func TestVLANsOutlastARestartOfTheHostsNetwork(t *testing.T) {
	testenv.Need(t, testenv.KernelDatapath) // only the kernel of make test-shipped is sure to filter VLANs
	s := newHosts(t, lab.BareConfig{Workers: 2})
	const build = "ip link add br0 up type bridge vlan_filtering 1; ip link set eth1 master br0; bridge vlan add dev eth1 vid 100"
	s.Shell(w1, build)
	s.putNodes(http.MethodPost, "flt", map[string]string{w1: "br0"}, false)
	s.StartAgentsOn(s.Nodes())
	first := s.addPair(testbed.Network{ID: "first", CIDR: "198.51.100.0/24", Type: model.NetworkVLAN, Segment: 100})
	s.Shell(w1, "bridge vlan add dev eth1 vid 101")
	second := s.addPair(testbed.Network{ID: "second", CIDR: "203.0.113.0/24", Type: model.NetworkVLAN, Segment: 101})

	s.Shell(w1, "ip link del br0; "+build)
	s.ping(first)
	s.Agents[w1].Kill()
	s.Shell(w1, "bridge vlan add dev eth1 vid 101")
	s.Agents[w1].Start()
	s.ping(second)

	// The agent has seen the change when it reports the port's VLANs.
	s.Shell(w1, "bridge vlan del dev kvv1-br0 vid 101; bridge vlan add dev eth1 vid 102")
	s.WaitOutput(w1, "ovs-vsctl get open_vswitch . external_ids:kvnet-agent-uplinks | tr -d '\\\\\"'", "[{first:100,last:100}]")
	wire := s.WatchUplink(w1, lab.SegmentProvider)
	for _, c := range []struct {
		pair
		want int
	}{{first, 1}, {second, 0}} {
		token := s.NewToken()
		s.sendUDP(c.vms[0].NS, "255.255.255.255:9", token)
		ovs.WaitForUpcalls()
		s.ping(first)
		if got := len(wire.Received(token)); got != c.want {
			t.Errorf("%d datagrams of %s leave the node, want %d", got, c.addresses[0], c.want)
		}
	}
}
