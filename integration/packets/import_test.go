package packets

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model/decide"
	"kvnet/southbound/openflow/flowsave"
)

// guide are the scripts for hosts of docs/tasks/moving-from-onos.md.
type guide struct{ save, toKvnet, back string }

func readGuide(t *testing.T) guide {
	t.Helper()
	page, err := os.ReadFile("../../docs/tasks/moving-from-onos.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	if len(blocks) != 3 {
		t.Fatalf("the guide has %d scripts, want 3", len(blocks))
	}
	return guide{blocks[0][1], blocks[1][1], blocks[2][1]}
}

// onHosts runs a script of the guide on all hosts, where kvnet has sockets for addresses.
func (w *world) onHosts(script string) {
	w.t.Helper()
	binary, err := server.Binary()
	if err != nil {
		w.t.Fatal(err)
	}
	for _, name := range slices.Concat(w.Gateways, w.Workers) {
		node := w.Node(name)
		here := strings.NewReplacer(
			"kvnet host ", binary+" host ",
			"tcp:192.0.2.2:6653", "unix:"+node.ControllerSocketOf("$b", 1),
			"/root/", "--ovs-run-dir "+node.Dir+" "+node.Dir+"/",
		).Replace(script)
		if _, err := node.Shell(w.ctx, here); err != nil {
			w.t.Fatalf("on %s: %v", name, err)
		}
	}
}

// rulesWithCookies are the rules of all bridges as text.
func (w *world) rulesWithCookies() map[string][]string {
	out := map[string][]string{}
	for name, rules := range w.rulesByBridge() {
		for _, f := range rules {
			out[name] = append(out[name], fmt.Sprintf("%x %s", f.Cookie, f))
		}
		slices.Sort(out[name])
	}
	return out
}

// A network moves as docs/tasks/moving-from-onos.md says, and back. A kvnet plays ONOS: it has the
// same REST, and switches get ONOS's rules.
func TestMovingFromONOSLosesNoPacket(t *testing.T) {
	testenv.Alone(t)
	scripts := readGuide(t)
	w := newWorld(t, lab.FlatConfig{Workers: 2, Gateways: 2}, harness.Options{})
	gateway := w.Gateways[0]
	if decide.Elect("r1", "", w.Gateways) == gateway {
		gateway = w.Gateways[1] // kvnet would choose the other one
	}
	w.router["gateway"] = gateway
	w.startVM(vmA)
	w.startVM(vmB)
	w.serve()
	w.createRouter()
	w.waitSNATOn(gateway, snatIP)
	w.waitInstalled()
	onos := w.Rig
	nodes, ports := w.printed(server.NodePath, "nodes"), w.printed(server.NetworkingPath+"/port", "ports")

	w.Flat.Rig = harness.Start(t, w.ctx, filepath.Join(w.Dir, "new"), harness.Options{})
	w.Servers[0] = w.Server
	saved := filepath.Join(w.Dir, "onos.json")
	plan := w.kvnet("import", "--from", "http://"+onos.REST, "--nodes", nodes, "--ports", ports, "--save", saved)
	removeStatusHashes(t, saved)

	if err := onos.Kill(); err != nil {
		t.Fatal(err)
	}
	onos.Relay.Hold(w.names()...)
	kept := w.becomeONOS()
	w.resetGenerations() // as ONOS leaves them
	w.onHosts(scripts.save)
	before := w.rulesWithCookies()
	through := w.startTraffic(vmA)
	for _, b := range w.Controlled {
		if _, err := w.Relay.Listen(b.Name(), "unix", w.Node(b.Node).ControllerSocketOf(b.Bridge, 1)); err != nil {
			t.Fatal(err)
		}
	}
	w.onHosts(scripts.toKvnet)
	done := w.kvnet("import", "--from", saved, "--yes")
	w.WaitComplete(w.ctx)
	w.waitONOSDetected()
	if r, err := w.Router(w.ctx, "r1"); err != nil || r.Gateway != gateway || r.Peer.MAC != strings.ToUpper(lab.PeerMAC) {
		t.Errorf("router %+v, %v; want the gateway %s and the upstream router of ONOS", r, err, gateway)
	}
	if now := w.rulesWithCookies(); !reflect.DeepEqual(now, before) {
		t.Errorf("rules before the adoption: %v\nwant those of ONOS: %v", now, before)
	}
	dry := w.kvnetAdopt()
	position := through.udp.Position()
	adopted := w.kvnetAdopt("--yes")
	harness.Eventually(t, soon, "traffic goes on", func() error {
		if n := through.udp.Position(); n < position+200 {
			return fmt.Errorf("%d packets", n-position)
		}
		return nil
	})
	through.expectLoss(t, lossGoal(onTheirWay))
	w.expectAdopted(kept, adopted)

	if err := w.Stop(); err != nil {
		t.Fatal(err)
	}
	w.onHosts(scripts.back)
	if now := w.rulesWithCookies(); !reflect.DeepEqual(now, before) {
		t.Errorf("rules after the way back: %v\nwant those of ONOS: %v", now, before)
	}
	w.startTraffic(vmA).expectNoLoss(t)
	t.Logf("plan:\n%s\nimport:\n%s\ndry run:\n%s\nadoption:\n%s", plan, done, dry, adopted)
}

func (w *world) resetGenerations() {
	w.t.Helper()
	for _, b := range w.Controlled {
		conn, err := net.Dial("unix", filepath.Join(w.Node(b.Node).Dir, b.Bridge+".mgmt"))
		if err != nil {
			w.t.Fatal(err)
		}
		err = conn.SetDeadline(time.Now().Add(soon))
		c, openErr := flowsave.Open(conn)
		if err = errors.Join(err, openErr); err == nil {
			err = c.ResetGeneration()
		}
		if err = errors.Join(err, conn.Close()); err != nil {
			w.t.Fatal(err)
		}
	}
}

// printed is a file with a list of ONOS's, as its shell prints it.
func (w *world) printed(path, list string) (file string) {
	w.t.Helper()
	var answer map[string]json.RawMessage
	if err := w.Read(w.ctx, path, &answer); err != nil {
		w.t.Fatal(err)
	}
	file = filepath.Join(w.Dir, list+".json")
	if err := os.WriteFile(file, answer[list], 0o600); err != nil {
		w.t.Fatal(err)
	}
	return file
}

// Last of all, docs/tasks/moving-from-onos.md has kvnet make the bridges. Those of ONOS name kvnet as
// their controller by then.
func TestBridgesThatObeyKvnetAreTakenOverWithoutAPacketLost(t *testing.T) {
	testenv.Alone(t)
	harness.Long(t)
	ctx := harness.Context(t, 5*time.Minute)
	b := harness.StartBare(t, ctx, lab.BareConfig{Workers: 1}, harness.Options{})
	restart := func(manage bool) {
		t.Helper()
		b.ManageBridges = manage
		if err := errors.Join(b.Stop(), b.Start(ctx)); err != nil {
			t.Fatal(err)
		}
	}
	restart(false)
	w := b.Node("w1")
	for _, bridge := range []ovs.Bridge{
		{Name: lab.BrInt, DPID: lab.BridgeDPID("w1", lab.BrInt), Ports: []ovs.Port{{Name: "int-to-flt", Kind: ovs.Patch, Peer: "flt-to-int"}}},
		{Name: lab.BrTun, DPID: lab.BridgeDPID("w1", lab.BrTun)},
		{Name: lab.BrFlt, Ports: []ovs.Port{{Name: lab.IntfFlat}, {Name: "flt-to-int", Kind: ovs.Patch, Peer: "int-to-flt"}}},
	} {
		if err := w.AddBridge(ctx, bridge); err != nil {
			t.Fatal(err)
		}
	}
	const kvnet = "tcp:" + lab.ServerIP + ":6653"
	for _, bridge := range []string{lab.BrInt, lab.BrTun} {
		vsctl(t, ctx, w, "set-fail-mode", bridge, "secure", "--", "set-controller", bridge, kvnet)
	}
	b.PlugVM(ctx, w.Name, lab.BrInt, lab.HostConfig{Name: "vm1", MAC: vmFMAC, Address: "192.168.10.31/24"})
	peer := b.PlugLANHost(ctx, lab.HostConfig{Name: "peer", MAC: vmCMAC, Address: "192.168.10.9/24"})
	b.WriteNodes(ctx)
	address := netip.MustParseAddr("192.168.10.31")
	harness.Eventually(t, soon, "the VM answers", func() error { return probe.Ping(ctx, peer.NS, address) })
	pings, err := probe.StartPing(peer.NS, address, 5*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	restart(true)
	harness.Eventually(t, soon, "the bridges are kvnet's", func() error {
		for _, bridge := range []string{lab.BrInt, lab.BrTun} {
			ids, err := w.Get(ctx, "bridge", bridge, "external_ids")
			if err != nil {
				return err
			}
			if !strings.Contains(ids, "kvnet-adopted") {
				return fmt.Errorf("%s has %s", bridge, ids)
			}
		}
		return nil
	})
	b.WaitNode(ctx, "w1", "COMPLETE", "")
	if got, err := w.Shell(ctx, "ovs-vsctl get-controller "+lab.BrInt); err != nil || strings.TrimSpace(got) != kvnet {
		t.Errorf("controllers of br-int: %q, %v; want %s only", got, err, kvnet)
	}
	if r := pings.Stop(); r.Err != nil || len(r.Lost) > 0 {
		t.Errorf("pings during the take-over: %s", r)
	}
}

// removeStatusHashes makes a dump of the stand-in for ONOS like one of ONOS, which does not mark a MAC as learned.
func removeStatusHashes(t *testing.T, path string) {
	t.Helper()
	const field = `"(learnedMacHash|electedGatewayHash)":\s*"[^"]*"`
	dump, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, regexp.MustCompile(`,\s*`+field+`|`+field+`,`).ReplaceAll(dump, nil), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}
