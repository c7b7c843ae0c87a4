package evpn

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
)

const testVNI = 10100

var (
	leaf, otherLeaf = netip.MustParseAddr("10.1.0.1"), netip.MustParseAddr("10.1.0.2")
	vmMAC, hostMAC  = model.MAC{2, 0, 0, 0, 0, 1}, model.MAC{2, 0, 0, 0, 0, 2}
	fabric          = Peer{ASN: 64500, Scope: Scope{vnis: []vniRange{{10000, 19999}}, VTEPs: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24")}}}
)

// site is a state with a Learner, whose steps the test takes.
type site struct {
	testing.TB
	db      *state.DB
	table   *Table
	learner *Learner
	changes *state.Subscription
	writes  int
}

func newSite(t testing.TB) *site {
	s := &site{TB: t, db: state.New(), table: NewTable([]Peer{fabric})}
	for i := range byte(2) {
		s.put(&model.Node{
			Hostname: fmt.Sprint("w", i+1), Type: model.NodeWorker, DataIP: worker(i + 1),
			IntegrationBridge: bridgeOf(i + 1), TunnelBridge: bridgeOf(i + 11),
		})
	}
	s.addNetwork(testVNI)
	s.elect()
	return s
}

func worker(n byte) netip.Addr       { return netip.AddrFrom4([4]byte{10, 0, 0, n}) }
func bridgeOf(n byte) model.DeviceID { return model.DeviceID(model.DPID(n).String()) }

func (s *site) addNetwork(vni uint32) {
	s.put(&model.Network{ID: fmt.Sprint(vni), Type: model.NetworkVXLAN, SegmentID: fmt.Sprint(vni + 10000), CIDR: "10.10.0.0/24", EVPN: &model.EVPN{VNI: vni}})
}

// elect starts a new leader's Learner.
func (s *site) elect() {
	var db state.Snapshot
	s.changes, db = s.db.Subscribe()
	s.Cleanup(s.changes.Close)
	s.table.follow()
	s.learner = NewLearner(LearnerConfig{DB: s.db, Table: s.table})
	s.learner.start(db.View)
}

func (s *site) apply(events ...state.Event) {
	revision := s.db.Snapshot().Revision() + 1
	for _, e := range events {
		if e.Object != nil {
			*e.Object.Revisions() = model.Meta{Created: revision, Modified: revision}
		}
	}
	if err := s.db.Apply(revision, events); err != nil {
		s.Fatal(err)
	}
}

func (s *site) put(o model.Object) { s.apply(state.Event{Kind: o.Kind(), Key: o.Key(), Object: o}) }

// runVM puts the VM on a worker. 0 stops it.
func (s *site) runVM(on byte) {
	p := &model.Port{MAC: vmMAC, NetworkID: fmt.Sprint(testVNI), IP: netip.MustParseAddr("10.10.0.11")}
	if on != 0 {
		p.DeviceID = bridgeOf(on)
	}
	s.put(p)
}

// settle stores the Learner's decisions until it has none.
func (s *site) settle() {
	for {
		db, changed := s.changes.Take()
		var events []state.Event
		for _, w := range s.learner.step(db.View, changed) {
			key := model.Versions[*model.EVPNRoute](model.Change{Old: w.Old, New: w.New})[0].Key()
			events = append(events, state.Event{Kind: model.KindEVPNRoute, Key: key, Object: w.New})
		}
		if len(events) == 0 {
			return
		}
		s.writes += len(events)
		s.apply(events...)
	}
}

func (s *site) open() *Session {
	session := s.table.Open(fabric)
	s.Cleanup(session.Close)
	return session
}

func toMAC(mac model.MAC) model.EVPNDestination { return model.EVPNDestination{VNI: testVNI, MAC: mac} }

func offer(to model.EVPNDestination, vtep netip.Addr, sequence uint32) []Offer {
	return []Offer{{To: to, NextHop: vtep, Sequence: sequence, RouteTargets: fmt.Sprint("64500:", to.VNI)}}
}

// expect checks the next hop and the sequence number of a MAC.
func (s *site) expect(when string, mac model.MAC, vtep netip.Addr, sequence uint32) {
	s.Helper()
	s.settle()
	var got model.EVPNRoute
	if r := s.db.Snapshot().EVPNRoute(toMAC(mac)); r != nil {
		got = *r
	}
	if got.NextHop != vtep || got.Sequence != sequence {
		s.Errorf("%s, the route is %+v, want one to %s with the number %d", when, got, vtep, sequence)
	}
}

func (s *site) expectFindings(want ...string) {
	s.Helper()
	s.settle()
	findings := s.learner.Findings()
	if !slices.EqualFunc(findings, want, func(f api.Finding, text string) bool { return strings.Contains(f.Found, text) }) {
		s.Errorf("the findings are %+v, want %q", findings, want)
	}
}

func TestAMACHasOneHolderAndEachMoveRaisesItsNumber(t *testing.T) {
	s := newSite(t)
	session := s.open()
	session.Set("vm", offer(toMAC(vmMAC), leaf, 4))
	s.expect("at the leaf", vmMAC, leaf, 4)
	s.runVM(1)
	s.expect("beside an idle interface", vmMAC, leaf, 4)
	s.learner.reports <- toMAC(vmMAC)
	s.expect("after the guest's first frame", vmMAC, worker(1), 5)
	session.Set("vm", nil)
	s.runVM(2)
	s.expect("after a migration", vmMAC, worker(2), 6)

	rival := offer(toMAC(vmMAC), leaf, 9)
	rival[0].Static = true
	session.Set("vm", rival)
	s.expect("beside a rival", vmMAC, worker(2), 6)
	session.Set("vm", nil)
	s.expect("after the rival's end", vmMAC, worker(2), 10)
	s.runVM(0)
	s.expect("while the VM is stopped", vmMAC, netip.Addr{}, 10)
	s.runVM(1)
	s.expect("after its start", vmMAC, worker(1), 11)
}

func TestAMultihomedHostKeepsItsVTEPUntilThatWithdraws(t *testing.T) {
	s := newSite(t)
	session := s.open()
	session.Set("second", offer(toMAC(hostMAC), otherLeaf, 0))
	s.settle()
	session.Set("first", offer(toMAC(hostMAC), leaf, 0))
	s.expect("with both", hostMAC, otherLeaf, 0)
	session.Set("second", nil)
	s.expect("after the withdrawal", hostMAC, leaf, 0)
}

func TestARouteStaysUntilItsPeerHasSaidAllWithoutIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		session := s.open()
		session.Set("host", offer(toMAC(hostMAC), leaf, 0))
		s.runVM(1)
		s.settle()
		session.Close()
		written := s.writes
		s.elect()
		time.Sleep(time.Hour)
		s.expect("while the peer is down", hostMAC, leaf, 0)

		s.open().EndOfRIB()
		time.Sleep(settleTime - time.Second)
		s.expect("just after End-of-RIB", hostMAC, leaf, 0)
		if s.writes != written {
			t.Errorf("a new leader has written %d routes", s.writes-written)
		}
		time.Sleep(2 * time.Second)
		s.expect("after the peer has sent all routes", hostMAC, netip.Addr{}, 0)
	})
}

func TestAnUnusableRouteIsReportedAndHarmsNoOther(t *testing.T) {
	for cause, spoil := range map[string]func(*Offer){
		"outside the peer's evpn.vteps":         func(o *Offer) { o.NextHop = netip.MustParseAddr("10.2.0.1") },
		"route targets, which are 64500:110100": func(o *Offer) { o.RouteTargets = "64500:110100 10100:1" },
		"one side uses the VNI for a network":   func(o *Offer) { o.To.MAC, o.To.Prefix = model.MAC{}, netip.MustParsePrefix("10.77.0.0/24") },
	} {
		s := newSite(t)
		session := s.open()
		bad := offer(toMAC(vmMAC), leaf, 0)
		spoil(&bad[0])
		session.Set("bad", bad)
		session.Set("good", offer(toMAC(hostMAC), leaf, 0))
		s.expect("beside a bad route", hostMAC, leaf, 0)
		if r, found := s.db.Snapshot().EVPNRoute(bad[0].To), s.learner.Findings(); r != nil || len(found) == 0 || !strings.Contains(found[0].Found, cause) {
			t.Errorf("%s: the route is %+v, and the findings are %+v", cause, r, found)
		}
		session.Set("bad", nil)
		s.expectFindings()
	}
}

func numberedMAC(n int) model.MAC { return model.MAC{2, 1, 0, 0, byte(n >> 8), byte(n)} }

func TestASurplusRouteWaitsForRoom(t *testing.T) {
	s := newSite(t)
	session := s.open()
	for i := range model.MaxEVPNMACs {
		session.Set(fmt.Sprint(i), offer(toMAC(numberedMAC(i)), leaf, 0))
	}
	s.expectFindings()
	session.Set("surplus", offer(toMAC(hostMAC), leaf, 0))
	s.runVM(1)
	s.expect("in a full table", hostMAC, netip.Addr{}, 0)
	s.expect("in a full table", vmMAC, worker(1), 0)
	s.expectFindings("as many routes as it can store")

	session.complete = true
	session.Set("0", nil)
	s.expect("after a withdrawal", hostMAC, leaf, 0)
	s.expectFindings()
}

func BenchmarkOneMoreRoute(b *testing.B) {
	for _, routes := range []int{400, 40000} {
		b.Run(fmt.Sprint(routes), func(b *testing.B) {
			s := newSite(b)
			session := s.open()
			session.complete = true
			for i := range uint32(10) {
				s.addNetwork(testVNI + i)
				for n := range routes / 10 {
					session.Set(fmt.Sprint(i, " ", n), offer(model.EVPNDestination{VNI: testVNI + i, MAC: numberedMAC(n)}, leaf, 0))
				}
			}
			s.settle()
			for b.Loop() {
				session.Set("new", offer(toMAC(hostMAC), leaf, 0))
				s.expect("after the announcement", hostMAC, leaf, 0)
				session.Set("new", nil)
				s.settle()
			}
		})
	}
}
