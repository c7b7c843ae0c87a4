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
	portsOfARouter = 4096        // of TCP, that are kept
	udpOfARouter   = 1024        // besides. Each has a rule, and no end removes it.
)

// mostPorts returns how many entries of a protocol are kept for a router.
func mostPorts(udp bool) int {
	if udp {
		return udpOfARouter
	}
	return portsOfARouter
}

// news is the beginning or the end of a connection with another port than its VM's.
type news struct {
	model.OtherPort
	ended bool
}

// ends are the ends of a connection as a VM sees them.
type ends struct {
	vm, far netip.AddrPort
	udp     bool
}

func endsOf(o model.OtherPort) ends { return ends{o.VM, o.Far, o.UDP} }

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
	if len(x.news[r.Name]) < mostPorts(o.UDP) { // so UDP leaves room for TCP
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

// after is what is known after some news. Of too many connections of a protocol the oldest are forgotten.
func after(old []model.OtherPort, list []news) []model.OtherPort {
	all := make([]news, 0, len(old)+len(list))
	for _, o := range old {
		all = append(all, news{OtherPort: o})
	}
	var next []model.OtherPort
	seen, taken, count := map[ends]bool{}, map[publicEnds]bool{}, map[bool]int{}
	for _, n := range slices.Backward(append(all, list...)) {
		public := publicEnds{n.Port, n.Far, n.UDP}
		outdated := n.ended || seen[endsOf(n.OtherPort)] || n.UDP && taken[public]
		if !outdated && count[n.UDP] < mostPorts(n.UDP) {
			next = append(next, n.OtherPort)
			count[n.UDP]++
		}
		seen[endsOf(n.OtherPort)], taken[public] = true, true
	}
	slices.Reverse(next)
	return next
}

// publicEnds are the ends of a connection as the far side sees them.
type publicEnds struct {
	port uint16
	far  netip.AddrPort
	udp  bool
}

// otherPort finds a TCP connection of a router whose port SNAT has chosen.
func otherPort(db state.View, r *model.Router, is func(model.OtherPort) bool) (model.OtherPort, bool) {
	if st := db.RouterStatus(r.Name); st != nil {
		if i := slices.IndexFunc(st.OtherPorts, func(o model.OtherPort) bool { return !o.UDP && is(o) }); i >= 0 {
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
			if !o.UDP && o.VM.Port() == port && o.Far == far {
				vms[o.VM.Addr()] = true
			}
		}
	}
	return vms
}
