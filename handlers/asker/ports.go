package asker

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/state"
)

const (
	storeEvery     = time.Second // at most, for each router
	portsOfARouter = 4096        // that are kept
)

// news is the beginning or the end of a connection with another port than its VM's.
type news struct {
	model.OtherPort
	ended bool
}

// ends are the ends of a connection as a VM sees them.
type ends struct{ vm, far netip.AddrPort }

func endsOf(o model.OtherPort) ends { return ends{o.VM, o.Far} }

// ports collects what gateways say of connections with another port than their VM's, and stores
// it.
type ports struct {
	config  Config
	failure rate.Sometimes

	mu   sync.Mutex
	news map[string][]news // by router, in the order in which they came
}

func newPorts(c Config) *ports {
	return &ports{config: c, failure: rate.Sometimes{Interval: logFailuresEvery}, news: map[string][]news{}}
}

// note takes in a segment that begins or ends such a connection.
func (x *ports) note(db state.View, r *model.Router, p packet) {
	st := db.RouterStatus(r.Name)
	o := p.otherPort()
	if st == nil || o.VM.Port() == o.Port { // the gateway also reports what it cannot tell
		return
	}
	o.Moves = st.Moves
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.news[r.Name]) < portsOfARouter {
		x.news[r.Name] = append(x.news[r.Name], news{o, p.ends})
	}
}

// OtherPorts are the connections of a router whose port SNAT has changed: the stored ones, and
// those that have been heard of since.
func (a *Asker) OtherPorts(router string, stored []model.OtherPort) []model.OtherPort {
	a.ports.mu.Lock()
	defer a.ports.mu.Unlock()
	return after(stored, a.ports.news[router])
}

// store stores news until ctx ends.
func (x *ports) store(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause.Aligned(storeEvery)):
			x.flush(ctx)
		}
	}
}

// flush stores the news so far. They stay until they are stored, because a router may move meanwhile.
func (x *ports) flush(ctx context.Context) {
	x.mu.Lock()
	all := maps.Clone(x.news)
	x.mu.Unlock()
	for router, list := range all {
		err := x.config.Learner.OtherPortsChanged(ctx, router, func(old []model.OtherPort) []model.OtherPort { return after(old, list) })
		if err != nil {
			if ctx.Err() == nil {
				x.failure.Do(func() { x.config.Logger.Warn("remapped SNAT ports are not stored yet", "error", err) })
			}
			continue
		}
		x.mu.Lock()
		if x.news[router] = x.news[router][len(list):]; len(x.news[router]) == 0 {
			delete(x.news, router)
		}
		x.mu.Unlock()
	}
}

// after is what is known after some news. Of too many connections the oldest are forgotten.
func after(old []model.OtherPort, list []news) []model.OtherPort {
	last := map[ends]int{}
	for i, n := range list {
		last[endsOf(n.OtherPort)] = i
	}
	next := slices.DeleteFunc(slices.Clone(old), func(o model.OtherPort) bool { _, again := last[endsOf(o)]; return again })
	for i, n := range list {
		if !n.ended && last[endsOf(n.OtherPort)] == i {
			next = append(next, n.OtherPort)
		}
	}
	return next[max(0, len(next)-portsOfARouter):]
}

// otherPort finds a connection of a router whose port SNAT has chosen.
func otherPort(db state.View, r *model.Router, is func(model.OtherPort) bool) (model.OtherPort, bool) {
	if st := db.RouterStatus(r.Name); st != nil {
		if i := slices.IndexFunc(st.OtherPorts, is); i >= 0 {
			return st.OtherPorts[i], true
		}
	}
	return model.OtherPort{}, false
}

// remappedFrom returns the VMs that have a connection from a port to far, to which SNAT has given another port. Their
// workers would take the probe for the connection that has kept the port for one of theirs.
func remappedFrom(db state.View, r *model.Router, port uint16, far netip.AddrPort) map[netip.Addr]bool {
	vms := map[netip.Addr]bool{}
	if st := db.RouterStatus(r.Name); st != nil {
		for _, o := range st.OtherPorts {
			if o.VM.Port() == port && o.Far == far {
				vms[o.VM.Addr()] = true
			}
		}
	}
	return vms
}
