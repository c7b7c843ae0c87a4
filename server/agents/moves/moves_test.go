package moves

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/agentapi"
	"kvnet/model"
	"kvnet/model/state"
)

// site has the workers w1 to w3. VM n has the address 10.0.0.n, and at first runs on worker n.
type site struct {
	*Tracker
	t        *testing.T
	revision int64
}

func inSite(t *testing.T, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{Tracker: New(state.New()), t: t}
		go s.Run(t.Context())
		s.store(&model.Policy{SecurityGroups: model.SecurityGroupsOn})
		for i, id := range []string{"red", "blue"} {
			s.store(&model.Network{ID: id, Type: model.NetworkVXLAN, SegmentID: fmt.Sprint(i + 1)}, &model.NetworkStatus{ID: id, Zone: model.ZoneNetworks + uint16(i)})
		}
		for n := 1; n <= 3; n++ {
			name := fmt.Sprint("w", n)
			s.store(port(n, "red"), &model.Node{Hostname: name, Type: model.NodeWorker, IntegrationBridge: device(n)},
				&model.NodeStatus{Hostname: name, State: model.NodeComplete, KernelDatapath: true})
			s.bind(n, n)
		}
		test(s)
	})
}

func device(worker int) model.DeviceID { return model.DeviceID(model.DPID(worker).String()) }

func mac(vm int) model.MAC { return model.MAC{2, 5: byte(vm)} }

func port(vm int, network string) *model.Port {
	return &model.Port{MAC: mac(vm), NetworkID: network, IP: netip.AddrFrom4([4]byte{10, 0, 0, byte(vm)}), DeviceID: device(vm), SecurityGroups: []string{"g"}}
}

func (s *site) store(objects ...model.Object) {
	s.t.Helper()
	var events []state.Event
	for _, o := range objects {
		events = append(events, state.Event{Kind: o.Kind(), Key: o.Key(), Object: o})
	}
	s.revision++
	if err := s.db.Apply(s.revision, events); err != nil {
		s.t.Fatal(err)
	}
	synctest.Wait()
}

func (s *site) bind(vm, worker int, targets ...int) {
	st := &model.PortStatus{MAC: mac(vm), NetworkID: "red", Named: device(vm), DeviceID: device(worker), Interface: "tap"}
	for _, target := range targets {
		st.Targets = append(st.Targets, model.Plug{DeviceID: device(target), Interface: "tap"})
	}
	s.store(st)
}

// expect compares a node's moves. Addresses are written as the numbers of their VMs.
func (s *site) expect(node string, want ...string) {
	s.t.Helper()
	var lines []string
	if moves, _ := s.On(node); moves != nil {
		for _, m := range moves.List {
			role := map[bool]string{true: "sends", false: "gets"}[m.IsSource]
			lines = append(lines, fmt.Sprintf("%s: %s %s, settled %s, attached %s", m.Phase, role, m.Addresses, m.Settled, m.Attached))
		}
	}
	if got := strings.NewReplacer("10.0.0.", "", "/32", "").Replace(strings.Join(lines, "\n")); got != strings.Join(want, "\n") {
		s.t.Errorf("%s has\n%s\nwant %q", node, got, want)
	}
}

// beginMove lets VM 1 migrate to w2, and returns the id.
func (s *site) beginMove() string {
	s.bind(1, 1, 2)
	moves, _ := s.On("w1")
	return moves.List[0].ID
}

func newRequest(id string, number int, body io.Reader) *http.Request {
	r := httptest.NewRequest(http.MethodPut, fmt.Sprint("/?number=", number), body)
	r.SetPathValue("id", id)
	return r
}

// call returns the status and the body.
func call(handler func(http.ResponseWriter, *http.Request, string), node, id string, number int, body string) string {
	w := httptest.NewRecorder()
	handler(w, newRequest(id, number, strings.NewReader(body)), node)
	return fmt.Sprint(w.Code, " ", w.Body)
}

func (s *site) responds(want, got string) {
	s.t.Helper()
	if !strings.HasPrefix(got, want) {
		s.t.Errorf("the response is %.100q, want %q", got, want)
	}
}

func TestOnlyItsTwoNodesLearnOfAMove(t *testing.T) {
	inSite(t, func(s *site) {
		_, bystander := s.On("w3")
		s.beginMove()
		s.expect("w1", "copying: sends [1], settled [1], attached [1]")
		s.expect("w2", "copying: gets [1], settled [2], attached [1 2]")
		s.store(port(2, "blue"))
		s.expect("w2", "copying: gets [1], settled [], attached [1]")
		s.bind(1, 2, 1)
		s.expect("w1", "arrived: sends [1], settled [], attached [1]", "copying: gets [1], settled [], attached [1]")
		s.bind(1, 2)
		s.expect("w1", "arrived: sends [1], settled [], attached []", "aborted: gets [1], settled [], attached []")
		time.Sleep(linger + 2*sweepInterval)
		s.expect("w1")
		s.bind(1, 1)
		s.expect("w1", "arrived: gets [1], settled [], attached [1]")
		select {
		case <-bystander:
			s.t.Error("w3 is woken")
		default:
		}
	})
}

func TestNothingIsCopiedOrWarnedOfWithoutKernelEntries(t *testing.T) {
	for name, o := range map[string]model.Object{
		"userspace":       &model.NodeStatus{Hostname: "w2", State: model.NodeComplete},
		"groups are off":  &model.Policy{SecurityGroups: model.SecurityGroupsOff},
		"another network": port(1, "blue"),
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.beginMove()
				s.store(o)
				s.expect("w1")
				s.expect("w2")
				s.bind(1, 2)
				s.expectWarning(linger, "")
			})
		})
	}
}

func TestOnlyTheSourceWritesAndOnlyTheTargetReads(t *testing.T) {
	inSite(t, func(s *site) {
		id := s.beginMove()
		s.responds("200", call(s.PutSnapshot, "w1", id, 2, "second"))
		s.responds("200", call(s.PutSnapshot, "w1", id, 1, "first"))
		s.responds("400", call(s.PutSnapshot, "w1", id, -1, "x"))
		s.responds("400", call(s.PutSnapshot, "w1", id, 9, strings.Repeat("x", agentapi.MaxSnapshot+1)))
		s.responds("403", call(s.PutSnapshot, "w1", "unknown", 9, "x"))
		for _, node := range []string{"w2", "w3"} {
			s.responds("403", call(s.PutSnapshot, node, id, 9, "x"))
		}
		for _, node := range []string{"w1", "w3"} {
			s.responds("403", call(s.GetSnapshot, node, id, 0, ""))
			s.responds("403", call(s.PutResult, node, id, 0, `{"snapshot": 9}`))
		}
		s.responds("200 second", call(s.GetSnapshot, "w2", id, 0, ""))
		s.responds("304", call(s.GetSnapshot, "w2", id, 2, ""))
		time.AfterFunc(time.Second, func() { call(s.PutSnapshot, "w1", id, 3, "third") })
		s.responds("200 third", call(s.GetSnapshot, "w2", id, 2, ""))
		s.bind(1, 1)
		s.responds("403", call(s.GetSnapshot, "w2", id, 0, ""))
		if s.used != 0 {
			s.t.Errorf("an aborted move keeps %d bytes", s.used)
		}
	})
}

func TestUnfinishedUploadsCountAgainstTheBudgets(t *testing.T) {
	inSite(t, func(s *site) {
		stalled, sender := io.Pipe()
		for i := range 5 {
			node := fmt.Sprint("busy", i)
			s.openSlot(node, node, "w2")
			for range 10 {
				r := newRequest(node, 1, stalled)
				r.ContentLength = agentapi.MaxSnapshot
				go s.PutSnapshot(httptest.NewRecorder(), r, node)
			}
			synctest.Wait()
			if s.used > totalBudget || s.usedBy[node] > nodeBudget {
				s.t.Errorf("the server uses %v", s.usedBy)
			}
		}
		id := s.beginMove()
		large := strings.Repeat("x", 1<<20)
		s.responds("503", call(s.PutSnapshot, "w1", id, 1, large))
		s.responds("200", call(s.PutSnapshot, "w1", id, 2, "small"))
		sender.Close()
		synctest.Wait()
		s.responds("200", call(s.PutSnapshot, "w1", id, 3, large))
		if s.used != len(large) {
			s.t.Errorf("the server still uses %v", s.usedBy)
		}
	})
}

func (s *site) expectWarning(after time.Duration, want string) {
	s.t.Helper()
	time.Sleep(after + sweepInterval)
	synctest.Wait()
	var got string
	if f, ok := s.db.Snapshot().Get(model.KindCopyFailure, mac(1).String()).(*model.CopyFailure); ok {
		got = f.Cause
	}
	if got != want {
		s.t.Errorf("the warning is %q, want %q", got, want)
	}
}

func TestAnIncompleteCopyIsAWarningForAnHour(t *testing.T) {
	inSite(t, func(s *site) {
		id := s.beginMove()
		s.expectWarning(linger, "")
		s.bind(1, 2)
		s.expectWarning(resultTimeout/2, "")
		s.expectWarning(resultTimeout/2, "no agent of node w1 sent them")
		call(s.PutSnapshot, "w1", id, 2, "x")
		s.expectWarning(0, "no agent of node w2 fetched them")
		call(s.GetSnapshot, "w2", id, 0, "")
		call(s.PutResult, "w2", id, 0, `{"snapshot": 1}`)
		s.expectWarning(0, "the agents of nodes w1 and w2 did not finish in time")
		call(s.PutResult, "w2", id, 0, `{"snapshot": 2}`)
		s.expectWarning(0, "")
		call(s.PutResult, "w2", id, 0, `{"snapshot": 3, "noRoom": 5}`)
		s.expectWarning(warningLifetime-time.Minute, "its conntrack limits left no room for 5 of them")
		s.expectWarning(time.Minute, "")
	})
}
