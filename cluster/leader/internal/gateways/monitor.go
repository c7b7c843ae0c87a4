// Package gateways remembers what has happened to each gateway, and says which of them routers may be on.
// It has all the timeouts of a failover.
package gateways

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"kvnet/cluster/leader/internal/jobs"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// Config has the fields of leader.DeciderConfig that concern gateways.
type Config struct {
	DB           *state.DB
	Slack        func() time.Duration
	HostResponds func(context.Context, netip.Addr) bool
	// ProbeResults is DeciderConfig.Answers.
	ProbeResults func() (map[string]map[string]decide.Answer, <-chan struct{})

	Grace, PartGrace, CutGrace, AnswerGrace, LostGrace time.Duration
}

// Monitor follows the gateways for one term.
type Monitor struct {
	// RestartEnded receives hostnames, which the caller must pass to EndRestart.
	RestartEnded chan string

	c     Config
	began time.Time
	jobs  *jobs.Set

	probes    jobs.Input[map[string]decide.Answer] // by gateway and router
	histories map[string]*history

	restarting   map[string]bool // each has a goroutine in watchers
	restartEnded jobs.Signal
	watchers     sync.WaitGroup

	// Each of these jobs sets the input after it.
	observing   *jobs.Job
	conditions  jobs.Input[condition] // by gateway
	summarizing *jobs.Job
	summary     jobs.Input[decide.Gateways] // it has only the empty key
	draining    *jobs.Job
	leaving     jobs.Input[bool] // by router

	lastLeft time.Time // when a router last left a drained gateway
}

// New adds a Monitor's jobs to a set. The timeouts of a new leader begin now.
func New(set *jobs.Set, c Config) *Monitor {
	return &Monitor{
		RestartEnded: make(chan string), c: c, began: time.Now(), jobs: set,
		probes: jobs.NewInput[map[string]decide.Answer](set), histories: map[string]*history{},
		restarting: map[string]bool{}, restartEnded: jobs.NewSignal(set),
		observing: set.ForEach(model.KindNode), conditions: jobs.NewInput[condition](set),
		summarizing: set.Single(""), summary: jobs.NewInput[decide.Gateways](set),
		draining: set.Single(""), leaving: jobs.NewInput[bool](set),
	}
}

// ReadProbes takes the results of probes, and returns a channel that is closed when there are newer ones.
// A gateway's results disappear when it reconnects, so the jobs must get a newer snapshot before they run.
func (m *Monitor) ReadProbes() <-chan struct{} {
	if m.c.ProbeResults == nil {
		return nil
	}
	results, changed := m.c.ProbeResults()
	m.probes.Replace(results)
	return changed
}

// Observe must follow each update of the jobs. It may start goroutines, which end with ctx.
func (m *Monitor) Observe(ctx context.Context) {
	m.observing.Run(func(db state.Snapshot, hostname string) {
		n := db.Node(hostname)
		if n == nil || !n.IsGateway() {
			delete(m.histories, hostname)
			m.conditions.Set(hostname, condition{})
			return
		}
		m.conditions.Set(hostname, m.conditionOf(db, n, m.updateHistory(ctx, db, n)))
	})
}

// Wait waits for the goroutines of Observe.
func (m *Monitor) Wait() { m.watchers.Wait() }

// Summarize must precede the decisions about routers.
func (m *Monitor) Summarize() {
	m.summarizing.Run(func(db state.Snapshot, _ string) { m.summary.Set("", m.summaryOf(db)) })
	m.draining.Run(func(db state.Snapshot, _ string) { m.leaving.Replace(map[string]bool{m.nextToLeave(db): true}) })
}

// For returns the gateways that a router may be on.
func (m *Monitor) For(db state.Snapshot, router string) decide.Gateways {
	g := m.summary.Get(db, "")
	if m.leaving.Get(db, router) {
		g.Leaving = router
	}
	return g
}

// Carriers returns the conditions of a gateway's uplinks whose delay is over.
func (m *Monitor) Carriers(db state.Snapshot, hostname string) map[decide.Uplink]decide.Condition {
	carriers := map[decide.Uplink]decide.Condition{}
	m.conditions.Get(db, hostname).addCarriers(carriers, hostname)
	return carriers
}

// Late reports whether the bridges of a node have had their time to connect to a new leader.
// A gateway that responds to probes is never late.
func (m *Monitor) Late(db state.Snapshot, n *model.Node) bool {
	for _, result := range m.probes.Get(db, n.Hostname) {
		if result == decide.Serves {
			return false
		}
	}
	if m.starting() {
		return false
	}
	return m.jobs.Passed(m.began.Add(m.c.PartGrace)) || !decide.AnyConnected(db, n, true)
}

// starting reports whether switches may still be connecting to this leader.
func (m *Monitor) starting() bool { return !m.jobs.Passed(m.began.Add(m.c.Grace)) }

func (m *Monitor) summaryOf(db state.Snapshot) decide.Gateways {
	g := decide.Gateways{Unheard: map[string]decide.Unheard{}, Carriers: map[decide.Uplink]decide.Condition{}, Starting: m.starting()}
	all := m.conditions.All(db)
	for _, hostname := range slices.Sorted(maps.Keys(all)) {
		all[hostname].addTo(&g, hostname)
	}
	return g
}
