package cni

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	types100 "github.com/containernetworking/cni/pkg/types/100"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/internal/test/testns"
)

// shortLeaderTimeout, at the end of CNI_ARGS, makes the test binary wait only a second for a leader.
const shortLeaderTimeout = ";SHORT_LEADER_TIMEOUT=1"

// longLeaderTimeout makes it wait as long as a command may take.
const longLeaderTimeout = ";LONG_LEADER_TIMEOUT=1"

// TestMain makes the test binary the plugin.
func TestMain(m *testing.M) {
	if Invoked() {
		if strings.HasSuffix(os.Getenv("CNI_ARGS"), shortLeaderTimeout) {
			leaderTimeout = time.Second
		}
		if strings.HasSuffix(os.Getenv("CNI_ARGS"), longLeaderTimeout) {
			leaderTimeout = timeout
		}
		os.Exit(Main())
	}
	testns.Main(m)
}

// worker is a node whose br-int is marked as a server would mark it, has a master, and forwards by NORMAL.
type worker struct {
	*lab.Node
	lab *lab.Lab
	t   *testing.T
	ctx context.Context
}

func newWorker(t *testing.T) *worker {
	t.Helper()
	t.Parallel()
	return startWorker(t)
}

func startWorker(t *testing.T) *worker {
	t.Helper()
	w := &worker{lab: harness.Lab(t), t: t, ctx: harness.Context(t, 5*time.Minute)}
	var err error
	w.Node, err = w.lab.AddNode(w.ctx, "w1")
	w.must(err)
	w.must(w.AddBridge(w.ctx, ovs.Bridge{Name: lab.BrInt}))
	w.sh("ovs-vsctl set bridge br-int external_ids:kvnet-node-type=WORKER")
	w.lead()
	return w
}

func (w *worker) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *worker) sh(script string) string {
	w.t.Helper()
	out, err := w.Shell(w.ctx, script)
	w.must(err)
	return strings.TrimSpace(out)
}

func (w *worker) in(ns *netns.NS, script string) string {
	w.t.Helper()
	out, err := ns.Command(w.ctx, "sh", "-ec", script).CombinedOutput()
	if err != nil {
		w.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

// newPod returns the call for a new pod, whose UID is its name with a suffix.
func (w *worker) newPod(name string) lab.CNICall {
	w.t.Helper()
	ns, err := w.lab.AddNamespace(w.ctx, name)
	w.must(err)
	self, err := os.Executable()
	w.must(err)
	return lab.CNICall{Binary: self, Container: ns, IfName: "eth0", Args: lab.PodArgs(name, name+"-uid"), Config: map[string]any{}}
}

func (w *worker) run(command string, c lab.CNICall) []byte {
	w.t.Helper()
	out, err := w.CNI(w.ctx, command, c)
	w.must(err)
	return out
}

// add runs ADD and returns the name of the switch port.
func (w *worker) add(c lab.CNICall) string {
	w.t.Helper()
	var result types100.Result
	w.must(json.Unmarshal(w.run("ADD", c), &result))
	return result.Interfaces[0].Name
}

func (w *worker) expectError(command string, c lab.CNICall, code uint, text string) {
	w.t.Helper()
	_, err := w.CNI(w.ctx, command, c)
	if failure := (*types.Error)(nil); !errors.As(err, &failure) || failure.Code != code || !strings.Contains(failure.Msg, text) {
		w.t.Errorf("%s: got %v (%+v), want code %d and %q", command, err, failure, code, text)
	}
}

// expectPorts checks the switch ports, and that the host has a veth for each and no other.
func (w *worker) expectPorts(step string, want ...string) {
	w.t.Helper()
	slices.Sort(want)
	ports := strings.Fields(w.sh("ovs-vsctl --bare --columns=name find interface type!=internal | sort"))
	veths := strings.Fields(w.in(w.NS, "ip -brief link show type veth | cut -d@ -f1 | sort"))
	if !slices.Equal(ports, want) || !slices.Equal(veths, want) {
		w.t.Errorf("%s: switch ports %v and veths %v, want %v", step, ports, veths, want)
	}
}

func TestAddCheckDel(t *testing.T) {
	w := newWorker(t)
	c := w.newPod("web")
	c.Args += ";MAC=02:00:00:00:00:07"
	c.Config["mtu"] = 1400
	w.run("STATUS", c)
	var result types100.Result
	w.must(json.Unmarshal(w.run("ADD", c), &result))
	port := result.Interfaces[0].Name
	if want := (types100.Interface{Name: "eth0", Mac: "02:00:00:00:00:07", Mtu: 1400, Sandbox: "/run/netns/" + c.Container.Name}); *result.Interfaces[1] != want {
		t.Errorf("the result has %+v, want %+v", result.Interfaces[1], want)
	}
	got := strings.Fields(w.sh("ovs-vsctl port-to-br " + port + "; ovs-vsctl get interface br-int mtu -- get interface " + port +
		" external_ids:iface-id external_ids:attached-mac external_ids:kvnet-pod-uid external_ids:kvnet-ifname | tr -d '\"'"))
	if want := []string{"br-int", "1500", "default/web/eth0", "02:00:00:00:00:07", "web-uid", "eth0"}; !slices.Equal(got, want) {
		t.Errorf("OVSDB has %v, want %v", got, want)
	}

	w.expectError("ADD", c, types.ErrInternal, "already")
	w.in(c.Container, "ip link set eth0 down; ip link set eth0 name eth0-nic address 02:00:00:00:00:08 up") // as KubeVirt does
	w.run("CHECK", c)
	w.sh("ovs-vsctl del-port " + port)
	w.expectError("CHECK", c, types.ErrInternal, "removed from br-int")
	w.run("DEL", c)
	w.expectError("CHECK", c, types.ErrInternal, "does not exist")
	w.expectPorts("after DEL without a port")

	c.Config["cniVersion"] = nil
	w.expectPorts("after ADD without cniVersion", w.add(c))
	w.in(c.Container, "ip link del eth0") // as when the namespace is deleted
	w.run("DEL", c)
	w.run("DEL", c)
	w.expectPorts("after DEL without a veth")
}

func TestFailedAddLeavesNothing(t *testing.T) {
	w := newWorker(t)
	c := w.newPod("web")
	fails := func(code uint, text string) {
		t.Helper()
		w.expectError("ADD", c, code, text)
		w.expectPorts(text)
		if links := w.in(c.Container, "ip link show type veth"); links != "" {
			t.Errorf("%s: the container has %s", text, links)
		}
		w.run("DEL", c)
	}
	c.IfName = "lo"
	fails(types.ErrInternal, "has an interface lo already")
	c.IfName = "eth0"

	// This one fails after the veth pair exists.
	taken := attachment{"lab", c.Container.Name, c.IfName}.hostName()
	w.sh("ovs-vsctl add-port br-int " + taken + " -- set interface " + taken + " type=patch options:peer=none")
	w.expectError("ADD", c, types.ErrInternal, "add port "+taken)
	w.sh("ovs-vsctl del-port " + taken)
	w.expectPorts("the port's name is taken")

	host := c
	host.Container = w.NS
	w.expectError("ADD", host, types.ErrInvalidNetNS, "the host's own")

	for _, step := range []struct{ change, text string }{
		{"set bridge br-int external_ids:kvnet-node-type=GATEWAY", "only on workers: set runVMs"},
		{"set bridge br-int external_ids:kvnet-node-type=MASTER", "of type MASTER"},
		{"clear bridge br-int external_ids", "no kvnet server manages br-int"},
		{"del-br br-int", "no br-int"},
	} {
		w.sh("ovs-vsctl " + step.change)
		fails(types.ErrTryAgainLater, step.text)
		w.expectError("STATUS", c, errNotAvailable, step.text)
	}
}

func TestDelAndGCRemoveOnlyTheirOwn(t *testing.T) {
	w := newWorker(t)
	kept, stale, dead, other := w.newPod("kept"), w.newPod("stale"), w.newPod("dead"), w.newPod("other")
	other.Config["name"] = "other"
	keptPort, stalePort, deadPort, otherPort := w.add(kept), w.add(stale), w.add(dead), w.add(other)
	w.must(lab.Veth(w.ctx, w.NS, "ovscni", stale.Container, "net1"))
	w.must(w.AddPort(w.ctx, lab.BrInt, ovs.Port{Name: "ovscni", PodUID: "stale-uid", PodInterface: "net1"}))

	wrong := other
	wrong.Config = nil
	w.run("DEL", wrong)
	wrong = stale
	wrong.IfName = "net1"
	w.run("DEL", wrong)
	w.expectPorts("DEL of another configuration and of ovs-cni", keptPort, stalePort, deadPort, otherPort, "ovscni")

	w.in(dead.Container, "ip link del eth0")
	gc := lab.CNICall{Binary: kept.Binary}
	w.run("GC", gc)
	w.expectPorts("GC without a list", keptPort, stalePort, otherPort, "ovscni")
	gc.Config = map[string]any{"cni.dev/valid-attachments": []types.GCAttachment{{ContainerID: kept.Container.Name, IfName: "eth0"}}}
	w.run("GC", gc)
	w.expectPorts("GC with a list", keptPort, otherPort, "ovscni")

	w.must(w.KillDatabase())
	w.expectError("DEL", kept, types.ErrTryAgainLater, "ovsdb")
	w.in(kept.Container, "ip link del eth0") // as after a reboot
	w.run("DEL", kept)
	w.must(w.StartDatabase(w.ctx))
	w.must(w.KillSwitch()) // it would back off
	w.must(w.StartSwitch(w.ctx))
	w.expectPorts("the next ADD", w.add(stale), otherPort, "ovscni")
}

// A pod may create sockets and symbolic links in its volumes, which the host sees.
func TestOnlyTheHostsOVSDBIsDialled(t *testing.T) {
	w := newWorker(t)
	c := w.newPod("web")
	listen := func(ns *netns.NS, network, address string) (l net.Listener) {
		w.must(ns.Do(func() (err error) { l, err = net.Listen(network, address); return err }))
		t.Cleanup(func() { _ = l.Close() })
		return l
	}
	volume, links := filepath.Join(w.lab.Dir, "volume"), filepath.Join(w.lab.Dir, "links")
	w.must(errors.Join(os.Mkdir(volume, 0o700), os.Mkdir(links, 0o700)))
	ofPod, ofHost := listen(c.Container, "unix", volume+"/db.sock"), listen(w.NS, "unix", w.Dir+"/runtime.sock")
	tcp := listen(w.NS, "tcp", "127.0.0.1:0")
	w.must(os.Symlink(ofHost.Addr().String(), links+"/db.sock"))

	for remote, code := range map[string]uint{
		"unix:" + volume + "/db.sock":     types.ErrTryAgainLater,
		"unix:" + links + "/db.sock":      types.ErrTryAgainLater,
		"unix:" + ofHost.Addr().String():  types.ErrInvalidNetworkConfig,
		"tcp:" + tcp.Addr().String():      types.ErrInvalidNetworkConfig,
		"unix:" + links + "/../w/db.sock": types.ErrInvalidNetworkConfig,
	} {
		c.Config["ovsdb"] = remote
		w.expectError("ADD", c, code, "ovsdb")
		w.expectError("GC", c, code, "ovsdb")
		w.run("DEL", c)
	}
	for _, l := range []net.Listener{ofPod, ofHost, tcp} {
		// Connections are accepted in order, so the first must be this marker.
		w.must(w.NS.Do(func() error {
			marker, err := net.Dial(l.Addr().Network(), l.Addr().String())
			if err != nil {
				return err
			}
			_, err = marker.Write([]byte("!"))
			return errors.Join(err, marker.Close())
		}))
		conn, err := l.Accept()
		w.must(err)
		first := make([]byte, 1)
		if _, err := conn.Read(first); err != nil || first[0] != '!' {
			t.Errorf("the plugin has connected to %s", l.Addr())
		}
		_ = conn.Close()
	}
}

func TestUnboundInterfaceReachesNeitherALearningBridgeNorTheHost(t *testing.T) {
	w := newWorker(t)
	c := w.newPod("web")
	port := w.add(c)
	w.in(c.Container, "ip address add 10.0.0.1/24 dev eth0")
	peer, err := w.lab.AddHost(w.ctx, w.Node, lab.BrInt, lab.HostConfig{Name: "peer", MAC: "02:00:00:00:00:02", Address: "10.0.0.2/24"})
	w.must(err)
	for _, in := range []string{port, peer.Tap} {
		trace, err := w.Appctl(w.ctx, "ofproto/trace", lab.BrInt, "in_port="+in+",dl_src=02:00:00:00:00:09,dl_dst=ff:ff:ff:ff:ff:ff", "--names")
		w.must(err)
		if _, actions, _ := strings.Cut(trace, "Datapath actions: "); in == port && !strings.HasPrefix(actions, "drop") || strings.Contains(actions, port) {
			t.Errorf("a broadcast from %s has the actions %s", in, actions)
		}
	}

	// The host has an address, and a default route by which it would accept any source.
	w.in(w.NS, "ip address add 10.0.0.3/32 dev lo; ip link set br-int up; ip route add default dev br-int")
	var service net.PacketConn
	w.must(w.NS.Do(func() (err error) { service, err = net.ListenPacket("udp", "10.0.0.3:7"); return err }))
	defer service.Close()
	hostMAC := strings.TrimSpace(w.in(w.NS, "ip -brief link show "+port+" | awk '{print $3}'"))
	w.in(c.Container, "ip neighbour add 10.0.0.3 dev eth0 lladdr "+hostMAC)
	send := func(ns *netns.NS, text string) {
		w.must(ns.Do(func() error {
			conn, err := net.Dial("udp", "10.0.0.3:7")
			if err != nil {
				return err
			}
			_, err = conn.Write([]byte(text))
			return errors.Join(err, conn.Close())
		}))
	}
	send(c.Container, "pod")
	send(w.NS, "marker")
	buffer := make([]byte, 16)
	if n, _, err := service.ReadFrom(buffer); err != nil || string(buffer[:n]) != "marker" {
		t.Errorf("the host has received %q: %v", buffer[:n], err)
	}

	// The checksums of the pod's TCP are right once the port is in a VLAN.
	w.sh("ovs-vsctl clear port " + port + " trunks")
	served, err := probe.ServeTCP(peer.NS, netip.MustParseAddrPort("10.0.0.2:80"))
	w.must(err)
	defer served.Close()
	harness.Eventually(t, harness.Timeout, "a connection from the pod", func() error {
		ctx, cancel := context.WithTimeout(w.ctx, 5*time.Second)
		defer cancel()
		_, err := probe.AskTCP(ctx, c.Container, 0, netip.MustParseAddrPort("10.0.0.2:80"))
		return err
	})
}
