package leader_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/cluster/leader"
	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// site is a store whose leader can be replaced. It needs a synctest bubble.
type site struct {
	*ledger
	t       *testing.T
	wire    *wire
	config  leader.DeciderConfig
	decider *leader.Decider
	cancel  func()

	// With the first, writes fail. With the second, they take effect and are reported as failed.
	refusesWrites, losesResponses atomic.Bool
}

func newSite(t *testing.T, stored ...model.Object) *site {
	s := &site{ledger: &ledger{db: state.New()}, t: t, wire: newWire(), cancel: func() {}}
	if err := s.db.Replace(1, stored); err != nil {
		t.Fatal(err)
	}
	s.config = leader.DeciderConfig{
		DB: s.db, Store: s, Answers: s.wire.answers, Logger: slog.New(slog.DiscardHandler),
		HostResponds: func(context.Context, netip.Addr) bool { return true },
	}
	t.Cleanup(s.resign)
	return s
}

func (s *site) Decide(ctx context.Context, term store.Term, ds []store.Decision) (int64, error) {
	if s.refusesWrites.Load() {
		return 0, errors.New("no quorum")
	}
	revision, err := s.ledger.Decide(ctx, term, ds)
	if s.losesResponses.Load() {
		return 0, errors.New("timeout")
	}
	return revision, err
}

func (s *site) resign() {
	s.cancel()
	synctest.Wait()
}

func (s *site) lead() {
	s.resign()
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	s.decider = leader.NewDecider(s.config)
	go func() {
		if err := s.decider.Run(ctx); err != nil {
			s.t.Error(err)
		}
	}()
	synctest.Wait()
}

// requireNothingToCorrect lets the leader come to rest, and fails if the next one changes a status.
func (s *site) requireNothingToCorrect() {
	s.t.Helper()
	s.refusesWrites.Store(false)
	time.Sleep(time.Minute)
	before := s.settled()
	s.lead()
	time.Sleep(time.Minute)
	after := s.settled()
	for _, kind := range model.DecidedKinds {
		for _, key := range slices.Concat(before.Keys(kind), after.Keys(kind)) {
			old := before.Get(kind, key)
			now := after.Get(kind, key)
			if old == nil || now == nil {
				s.t.Fatalf("the new leader changed %s %s from %+v to %+v", kind, key, old, now)
			}
			for f, was := range reflect.ValueOf(old).Elem().Fields() {
				is := reflect.ValueOf(now).Elem().FieldByIndex(f.Index)
				if !reflect.DeepEqual(was.Interface(), is.Interface()) && !mayDiffer(after, f.Name, old, now) {
					s.t.Fatalf("the new leader changed %s of %s %s from %+v to %+v", f.Name, kind, key, was, is)
				}
			}
		}
	}
}

// mayDiffer has the fields that a new leader may change although they were right.
func mayDiffer(db state.Snapshot, field string, old, now model.Object) bool {
	if field == "Meta" { // a status may change and change back while the new leader's timeouts run
		return true
	}
	if !slices.Contains([]string{"Gateway", "Moves", "FailedGateway"}, field) {
		return false
	}
	was := old.(*model.RouterStatus)
	is := now.(*model.RouterStatus)
	if was.Gateway != is.Gateway {
		// A router leaves a lost or drained gateway for one that is not known to be worse. The old leader may have known that.
		n := db.Node(was.Gateway)
		mayLeave := n != nil && (n.Drained || !decide.Heard(db, n) || !db.NodeStatus(n.Hostname).Operable())
		movedOn := is.Moves > was.Moves+1 // when the new leader had learned it too
		return mayLeave && (hasDoubtfulUplink(db, is.Gateway) || movedOn)
	}
	// For the same reason a gateway may count as recovered.
	return field == "FailedGateway" && hasDoubtfulUplink(db, was.FailedGateway)
}

// hasDoubtfulUplink reports whether a gateway has an uplink whose fault a new leader believes only after a delay, or cannot see at all.
func hasDoubtfulUplink(db state.Snapshot, hostname string) bool {
	n := db.Node(hostname)
	return n != nil && n.IsGateway() && slices.ContainsFunc(n.PhysIntfs, func(p model.PhysicalIntf) bool {
		return decide.Carrier(db.View, n, p) != decide.ConditionWorking || !decide.EgressFault(db.View, hostname).IsZero()
	})
}

func (s *site) observe(o state.Observation) {
	s.db.HostsObserved([]state.Observation{o})
	synctest.Wait()
}

func (s *site) setBridges(n *model.Node, connected bool) {
	for i, d := range state.NodeBridges(n) {
		switch {
		case !connected:
			s.db.SwitchDisconnected(d, "dead")
		case i < 2 || n.Type == model.NodeWorker:
			connect(s.db, d)
		default:
			s.db.SwitchConnected(model.Switch{DPID: d}, []model.SwitchPort{{DPID: d, Name: physical[i-2], Number: 1, Enabled: true}})
		}
		synctest.Wait()
	}
}

func overlay() *model.Network {
	return &model.Network{ID: "overlay", Type: model.NetworkVXLAN, SegmentID: "1", CIDR: "10.0.0.0/24"}
}

func worker(i int) *model.Node {
	return &model.Node{
		Hostname: fmt.Sprint("w", i), Type: model.NodeWorker, DataIP: netip.AddrFrom4([4]byte{10, 200, byte(i >> 8), byte(i)}),
		IntegrationBridge: model.DeviceID(model.DPID(0x10000 + i).String()), TunnelBridge: model.DeviceID(model.DPID(0x20000 + i).String()),
	}
}

func vmPort(i int) *model.Port {
	return &model.Port{MAC: model.MAC{2, 4: byte(i >> 8), 5: byte(i)}, NetworkID: "overlay", IP: netip.AddrFrom4([4]byte{10, 0, 0, byte(10 + i%200)})}
}

func hostWith(n *model.Node, vms ...int) state.Observation {
	o := state.Observation{Hostname: n.Hostname, Host: &model.Host{Hostname: n.Hostname, Managed: true, Settled: true}}
	o.Host.Agent.Version = "v1"
	for _, i := range vms {
		o.Interfaces = append(o.Interfaces, model.Interface{
			Hostname: n.Hostname, Name: fmt.Sprint("tap", i), Bridge: model.BridgeIntegration, DPID: n.IntegrationDPID(),
			Up: true, AttachedMAC: vmPort(i).MAC, Plugin: true,
		})
	}
	return o
}

func unreachable(n *model.Node) state.Observation {
	return state.Observation{Hostname: n.Hostname, Host: &model.Host{Hostname: n.Hostname, Reason: "timeout"}}
}
