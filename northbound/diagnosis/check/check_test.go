package check

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"kvnet/handlers"
	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
	"kvnet/southbound/desired"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/ovstest"
	"kvnet/southbound/ovsdb"
	"kvnet/southbound/reconcile"
	"kvnet/southbound/vswitch"
)

// expect compares findings with "severity check: part of the text", one for each.
func expect(t *testing.T, got []api.Finding, want ...string) {
	t.Helper()
	ok := len(got) == len(want)
	for i := 0; ok && i < len(want); i++ {
		kind, part, _ := strings.Cut(want[i], ": ")
		ok = got[i].Severity+" "+got[i].Check == kind && strings.Contains(got[i].Found+" | "+got[i].Affects, part) && got[i].Cure != ""
	}
	if !ok {
		t.Errorf("found %+v, want %q", got, want)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestASlowAnswerIsNoWrongClock(t *testing.T) {
	from := time.Now()
	to := from.Add(time.Minute)
	expect(t, Clock("b", "a", from.Add(30*time.Second), from, to))
	expect(t, Clock("b", "a", from.Add(-5*time.Second), from, to), "warning clock: 5s behind")
	expect(t, Clock("b", "a", to.Add(time.Hour), from, to), "warning clock: 1h0m0s ahead")
}

func TestEachCertificateOfAChainIsFoundBeforeItEnds(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	now, file := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), filepath.Join(t.TempDir(), "chain.pem")
	var chain []byte
	for _, days := range []int{31, 29, -1} {
		c := &x509.Certificate{NotAfter: now.AddDate(0, 0, days)}
		der, err := x509.CreateCertificate(rand.Reader, c, c, public, private)
		must(t, err)
		chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	must(t, os.WriteFile(file, chain, 0o600))
	expect(t, Certificates("a", now, "", file, file+".gone"), "warning certificate: expires on 2030-01-30", "problem certificate: expired on 2029-12-31", "problem certificate: no such file")
}

func TestAConntrackTableIsFoundBeforeItIsFull(t *testing.T) {
	proc := func(count string) fstest.MapFS {
		return fstest.MapFS{"sys/net/netfilter/nf_conntrack_count": {Data: []byte(count)}, "sys/net/netfilter/nf_conntrack_max": {Data: []byte("1000\n")}}
	}
	expect(t, Conntrack("a", fstest.MapFS{}))
	expect(t, Conntrack("a", proc("799\n")))
	expect(t, Conntrack("a", proc("800\n")), "problem conntrack: 800 of 1000")
}

func TestADiskIsFoundBeforeItIsFull(t *testing.T) {
	testenv.NeedRoot(t)
	for size, want := range map[int][]string{2048: nil, 512: {"warning disk: 512 MiB"}, 64: {"problem disk: 64 MiB"}} {
		dir := t.TempDir()
		must(t, syscall.Mount("none", dir, "tmpfs", 0, fmt.Sprintf("size=%dm", size)))
		expect(t, Disk("a", dir), want...)
		must(t, syscall.Unmount(dir, syscall.MNT_DETACH))
	}
}

func TestWrongSettingsOfARealHostAreFound(t *testing.T) {
	sw := ovstest.Start(t)
	sw.AddBridge("br-int", 0xc1, "tap1", "tap2")
	sw.Vsctl("set-fail-mode", "br-int", "standalone", "--", "set-controller", "br-int", "tcp:127.0.0.1:1",
		"--", "set", "interface", "tap1", "external_ids:attached-mac=02:00:00:00:00:01", "--", "set", "interface", "tap2", "external_ids:attached-mac=02:00:00:00:00:02")
	sw.AddBridge("br-int-000002", 0xc2, "tap3")
	sw.Vsctl("set", "interface", "tap3", "external_ids:attached-mac=02:00:00:00:00:03")
	sw.AddPort("br-int", "tap4", "external_ids:attached-mac=02:00:00:00:00:01", "external_ids:kvnet-cni=app", "external_ids:kvnet-pod-uid=1234", "external_ids:kvnet-ifname=net1")
	sw.AddPort("br-int", "tap5", "external_ids:kvnet-cni=app", "external_ids:kvnet-pod-uid=5678", "external_ids:kvnet-ifname=net1", "external_ids:iface-id=red/web/net1",
		"external_ids:kvnet-ip-request=true", fmt.Sprintf("external_ids:kvnet-ip=%q", `{"network":"n","mac":"02:00:00:00:00:05"}`))
	remote, err := ovsdb.ParseRemote(sw.Database())
	must(t, err)
	db, n := state.New(), &model.Node{Hostname: "w1", Type: model.NodeWorker, IntegrationBridge: "of:00000000000000c1"}
	must(t, db.Replace(1, []model.Object{n, &model.Network{ID: "n", Type: model.NetworkVXLAN, SegmentID: "1"}, &model.Port{NetworkID: "n", MAC: model.MAC{2, 0, 0, 0, 0, 1}},
		&model.Port{NetworkID: "n", MAC: model.MAC{2, 0, 0, 0, 0, 3}}}))
	c := &checker{bridges: handlers.Bridges(db.Snapshot().View), Sources: Sources{DB: db.Snapshot(), Inventory: func(context.Context, *model.Node) (vswitch.Inventory, error) {
		return vswitch.Inspect(t.Context(), remote, ovsdb.Config{})
	}}}
	c.Session = func(model.DPID) *openflow.Session { return nil }
	c.host(t.Context(), n)
	expect(t, c.rootCauses(), "problem fail-mode: standalone", "problem controller: switches cannot connect to it",
		"warning plug: no port has that MAC", "problem plug: plugged into br-int-000002, but network n is on br-int-000001",
		"warning plug: no VM's port names it (pod UID and interface 1234/net1)", "warning plug: pod interface red/web/net1 has lost its port")
}

func TestAGatewayWithoutControlIsFoundWithItsRouters(t *testing.T) {
	db, life := state.New(), model.Meta{Created: 1}
	must(t, db.Replace(1, []model.Object{
		&model.Node{Meta: life, Hostname: "gw1", Type: model.NodeGateway, IntegrationBridge: "of:00000000000000a1"},
		&model.Router{Meta: life, Name: "edge"}, &model.RouterStatus{Name: "edge", Life: 1, Gateway: "gw1"},
	}))
	c := &checker{Sources: Sources{DB: db.Snapshot()}, bridges: handlers.Bridges(db.Snapshot().View)}
	c.nodes()
	lost := &model.Problem{Code: model.CodeSwitchOffline, Cause: model.Ref{Kind: model.KindSwitch, Key: "of:00000000000000a1"}}
	c.allWaiting([]reconcile.OwnerProblem{{Owner: "fip/web", Problem: lost}, {Owner: "external/fip/web", Problem: lost}})
	expect(t, c.rootCauses(), "problem node: no OpenFlow response from br-int | router edge")
}

func TestPortsThatWaitForTheSameThingAreOneFinding(t *testing.T) {
	noWorker := func(port string) *model.Problem {
		return model.Problemf(model.CodeNoWorker, model.Ref{Kind: model.KindPort, Key: port}, "any wording")
	}
	var objects []model.Object
	var list []reconcile.OwnerProblem
	for i := range 9 {
		p := &model.Port{VMName: fmt.Sprint("vm", i), NetworkID: "n", MAC: model.MAC{2, 0, 0, 0, 0, byte(i)}}
		cause := noWorker(p.Key())
		if i > 6 {
			p.NetworkID, cause = "gone", model.NotFound(model.KindNetwork, "gone")
		}
		objects = append(objects, p)
		for _, handler := range []string{"tenant", "switching"} {
			list = append(list, reconcile.OwnerProblem{Owner: desired.OwnerOf(handler, "port", p.Key()), Problem: cause})
		}
	}
	c := checkerOf(t, objects...)
	stopped := noWorker("02:00:00:00:00:01")
	c.allWaiting(diagnosis.Waits(append(list, reconcile.OwnerProblem{Owner: "lb/web/member/10.0.0.1", Problem: stopped},
		reconcile.OwnerProblem{Owner: "snat/r1/port/02:00:00:00:00:01", Problem: stopped}))) // no fault of the router
	expect(t, c.rootCauses(), "warning waiting: bound to a worker | VM vm0, VM vm1, VM vm2, VM vm3 and 4 more",
		"warning waiting: it does not exist | VM vm7, VM vm8")
}

func TestLongHoldDownsAreListedByNode(t *testing.T) {
	c := checkerOf(t)
	c.holdDowns(map[string][]string{"w2": {"VLAN 7", model.HoldDownSurvey, "zone 3"}})
	got := fmt.Sprint(c.rootCauses())
	for _, want := range []string{"node w2", "VLAN 7", "zone 3", "since the restore"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in %s", want, got)
		}
	}
}

func TestAReservedSegmentNamesTheNodeThatIsDown(t *testing.T) {
	db := state.New()
	blue := &model.Network{ID: "blue", Type: model.NetworkVXLAN, SegmentID: "7"}
	must(t, db.Replace(1, []model.Object{
		blue, &model.HoldDown{Identifier: "segment 7", Segment: 7, Holder: "red"},
		&model.Node{Hostname: "w2"}, &model.NodeStatus{Hostname: "w2", State: model.NodeIncomplete},
	}))
	c := &checker{Sources: Sources{DB: db.Snapshot()}}
	if f := fmt.Sprint(*c.awaited(handlers.TunnelOf(c.DB.View, "blue").Problem)); !strings.Contains(f, "bring back w2") {
		t.Errorf("the finding is %s", f)
	}
	if w := fmt.Sprint(diagnosis.Warnings(c.DB, blue)); !strings.Contains(w, "not connected: w2") {
		t.Errorf("a write warns %s", w)
	}
	if !c.reservedBridges()[model.TenantDPID("w2", 7)] {
		t.Error("its tenant bridge counts as an unknown switch")
	}
}

func TestWhatAnAbsentGatewayCausesIsExplained(t *testing.T) {
	db := state.New()
	gateway := &model.Node{Hostname: "g1", Type: model.NodeGateway}
	mac := model.MAC{0xfe, 0, 0, 0, 0, 3}
	must(t, db.Replace(1, []model.Object{
		gateway, &model.NodeStatus{Hostname: "g1", State: model.NodeIncomplete, ExternalMAC: mac},
		&model.HoldDown{Identifier: model.HoldDownSurvey}, &model.HoldDown{Identifier: model.HoldDownAbsence, Holder: "g1"},
	}))
	c := &checker{Sources: Sources{DB: db.Snapshot()}}
	for segment, want := range map[string]bool{"400": true, "16000000": false} {
		warnings := fmt.Sprint(diagnosis.Warnings(c.DB, &model.Network{ID: "new", Type: model.NetworkVXLAN, SegmentID: segment}))
		if strings.Contains(warnings, "not connected: g1") != want {
			t.Errorf("a new network with segment %s warns %s", segment, warnings)
		}
	}
	if len(diagnosis.DeletedWhileAbsent(c.DB, gateway)) != 1 || len(diagnosis.DeletedWhileAbsent(c.DB, &model.Node{Hostname: "w1"})) != 0 {
		t.Error("only the deletion of the absent node must warn")
	}
	c.addressConflict(model.Ref{Kind: model.KindFloatingIP, Key: "web"}, "lan", netip.MustParseAddr("203.0.113.150"), mac)
	if got := fmt.Sprint(c.rootCauses()); !strings.Contains(got, "gateway g1 is not connected, and still serves") {
		t.Errorf("the findings are %s", got)
	}
}
