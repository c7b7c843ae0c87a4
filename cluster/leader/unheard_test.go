package leader_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/cluster/leader"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// wire is what gateways say on the wire.
type wire struct {
	mu      sync.Mutex
	said    map[string]map[string]decide.Answer
	changed chan struct{}
}

func newWire() *wire { return &wire{changed: make(chan struct{})} }

func (w *wire) answers() (map[string]map[string]decide.Answer, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.said, w.changed
}

// say has gw1 answer so for r1.
func (w *wire) say(a decide.Answer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.said = map[string]map[string]decide.Answer{"gw1": {"r1": a}}
	close(w.changed)
	w.changed = make(chan struct{})
}

func TestRouterOfAnUnheardGatewayFollowsWhatThatSaysOnTheWire(t *testing.T) {
	for name, lose := range map[string]func(*state.DB){
		"silent": func(db *state.DB) { db.SwitchChanged(0xa1, func(sw *model.Switch) { sw.Silent = true }) },
		"disconnected": func(db *state.DB) {
			db.SwitchDisconnected(0xa1, "cut off")
			db.SwitchDisconnected(0xb1, "cut off")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWire()
				l := beside(t, func(c *leader.DeciderConfig) {
					c.Answers, c.CutGrace, c.AnswerGrace = w.answers, time.Millisecond, time.Hour
				})
				stays := func(when string) {
					t.Helper()
					// What is decided later shows that the router was decided.
					l.client(&model.Router{Name: "after"})
					eventually(t, l.db, "another decision", gatewayIs("after", "gw2"))
					l.remove(model.KindRouter, "after")
					eventually(t, l.db, "its end", func(s state.Snapshot) bool { return s.Get(model.KindRouterStatus, "after") == nil })
					if !gatewayIs("r1", "gw1")(l.db.Snapshot()) {
						t.Errorf("the router left %s", when)
					}
				}
				lose(l.db)
				stays("before the gateway was asked")
				w.say(decide.Serves)
				stays("a gateway that serves")
				w.say(decide.Fails)
				eventually(t, l.db, "the other gateway", gatewayIs("r1", "gw2"))
			})
		})
	}
}

func TestAWrittenGatewayMovesARouterFromOneThatServesUnheard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWire()
		l := beside(t, func(c *leader.DeciderConfig) { c.Answers = w.answers })
		l.db.SwitchChanged(0xa1, func(sw *model.Switch) { sw.Silent = true })
		w.say(decide.Serves)
		l.client(&model.Router{Name: "r1", Gateway: "gw2", GatewayWrite: 1})
		eventually(t, l.db, "the written gateway", gatewayIs("r1", "gw2"))
	})
}

func TestRouterThatCantBeAskedForLeavesASilentGateway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWire()
		l := beside(t, func(c *leader.DeciderConfig) { c.Answers = w.answers })
		l.db.SwitchChanged(0xa1, func(sw *model.Switch) { sw.Silent = true })
		l.db.SwitchChanged(0xb1, func(sw *model.Switch) { sw.Silent = true })
		w.say(decide.Mute)
		eventually(t, l.db, "the other gateway", gatewayIs("r1", "gw2"))
	})
}

func TestAProbeResultThatPrecedesTheSilenceCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWire()
		l := beside(t, func(c *leader.DeciderConfig) { c.Answers = w.answers })
		w.say(decide.Fails)
		synctest.Wait()
		l.db.SwitchChanged(0xa1, func(sw *model.Switch) { sw.Silent = true })
		synctest.Wait() // no timer may help
		if !gatewayIs("r1", "gw2")(l.db.Snapshot()) {
			t.Error("the router is still on the gateway that fails")
		}
	})
}

// After a take-over br-int of the router's gateway doesn't come, while br-tun does.
func TestABridgeThatIsLateIsWaitedForAsLongAsItsNodeMayLive(t *testing.T) {
	for name, c := range map[string]struct {
		answer decide.Answer
		part   time.Duration
		want   string
	}{
		"it serves":                 {decide.Serves, time.Millisecond, "gw1"},
		"it fails":                  {decide.Fails, time.Hour, "gw2"},
		"it can't be asked":         {decide.Mute, time.Hour, "gw1"},
		"and its time is over":      {decide.Mute, 50 * time.Millisecond, "gw2"},
		"nobody can ask, time over": {decide.NotKnown, 50 * time.Millisecond, "gw2"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := takenOver(t, model.NodeComplete)
				connect(l.db, 0xb1)
				w := newWire()
				w.say(c.answer)
				run(t, leader.DeciderConfig{DB: l.db, Store: l, Grace: time.Millisecond, PartGrace: c.part, CutGrace: time.Millisecond, AnswerGrace: time.Millisecond, Answers: w.answers})
				if c.want == "gw1" {
					time.Sleep(100 * time.Millisecond)
				}
				l.client(&model.Router{Name: "after"})
				eventually(t, l.db, "another decision", gatewayIs("after", "gw2"))
				eventually(t, l.db, "on "+c.want, gatewayIs("r1", c.want))
			})
		})
	}
}
