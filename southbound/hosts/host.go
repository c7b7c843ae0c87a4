package hosts

import (
	"context"
	"net"
	"net/netip"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/southbound/bridges"
	"kvnet/southbound/ovsdb"
	"kvnet/southbound/vswitch"
)

// host is a host with its Keeper.
type host struct {
	address netip.Addr
	config  vswitch.Config
	reports *reports

	node    string // that it is, or was
	request uint64 // the node's InitRequest
	// problems are those that no Keeper knows of. unmanaged says why nothing is asked of
	// the Keeper; empty: that isn't so.
	problems  []string
	unmanaged string
	// misconfiguration is set if it is the reason in unmanaged.
	misconfiguration model.Misconfiguration

	turn     *turn // nil: it does not wait to be read
	keeper   *vswitch.Keeper
	stop     context.CancelFunc
	done     chan struct{} // closed when Run of the Keeper has ended
	wanted   []bridges.Bridge
	revision uint64 // of the Keeper; 0: nothing is wanted of it yet
	leaving  bool   // all that kvnet has made is to be taken away
	leftAt   time.Time

	report vswitch.Host
	heard  bool            // report is by the present Keeper
	inUse  map[string]bool // the tenant bridges that have VM interfaces, according to report
}

// Remote returns where the database of a host listens.
func Remote(host netip.Addr, port uint16, overTLS bool) ovsdb.Remote {
	remote := ovsdb.Remote{Method: "tcp", Address: net.JoinHostPort(host.String(), strconv.Itoa(int(port)))}
	if overTLS {
		remote.Method = "ssl"
	}
	return remote
}

func (m *Manager) newHost(a netip.Addr) *host {
	remote := Remote(a, m.c.Port, m.c.TLS != nil)
	done := make(chan struct{})
	close(done)
	return &host{
		address: a, reports: m.reports, stop: func() {}, done: done,
		config: vswitch.Config{
			Remote: remote, OVSDB: ovsdb.Config{TLS: m.c.TLS}, Cluster: m.c.Cluster, Generation: m.c.Generation, Logger: m.c.Logger,
			MACOf: m.macOf, IPOf: m.ipOf, Progress: m.c.Progress, Connected: m.connected,
		},
	}
}

func (m *Manager) connected(d model.DPID) bool {
	sw := m.c.DB.Snapshot().Switch(d)
	return sw != nil && sw.Connected
}

// sameMachine reports whether two addresses lead to one host, or to copies that cannot be told apart.
func (h *host) sameMachine(other *host) bool {
	enrolled := func(x *host) bool { return x.report.Node == x.node }
	return h.report.Database == other.report.Database && (h.node == other.node || !enrolled(h) || !enrolled(other))
}

// obeys reports whether the bridge of an interface obeys this leader, as the plugin expects. After a rebuild that
// is so although the host's database still names the former cluster.
func (m *Manager) obeys(i vswitch.Interface) bool {
	sw := m.c.DB.Snapshot().Switch(i.Switch)
	return sw != nil && sw.Connected && sw.Role == model.RoleMaster
}

func (m *Manager) ipOf(i vswitch.Interface) (response string, known bool) {
	if !m.obeys(i) {
		return "", false
	}
	if m.c.IPOf == nil {
		return "", true
	}
	for observed := range m.c.DB.Snapshot().InterfacesByID(i.ID) {
		if observed.Name == i.Name && observed.DPID == i.Switch {
			return m.c.IPOf(observed)
		}
	}
	return "", false
}

func (m *Manager) macOf(i vswitch.Interface) (mac model.MAC, known bool) {
	if !m.obeys(i) {
		return mac, false
	}
	if m.c.MACOf == nil {
		return mac, true
	}
	return m.c.MACOf(podNamespace(i), i.ID)
}

func podNamespace(i vswitch.Interface) string {
	namespace, _, _ := strings.Cut(i.Pod, "/")
	return namespace
}

// start begins with a new Keeper, which reads everything again, when the former one has
// ended.
func (h *host) start(ctx context.Context) {
	h.stop()
	ctx, stop := context.WithCancel(ctx)
	former, done := h.done, make(chan struct{})
	c := h.config
	if h.turn != nil {
		c.OVSDB.Dial = h.turn.dialer(c.OVSDB.Dial)
	}
	var k *vswitch.Keeper
	c.Changed = func(r vswitch.Host) { h.reports.put(h, k, r) }
	k = vswitch.New(c)
	h.keeper, h.stop, h.done = k, stop, done
	h.wanted, h.revision, h.heard = nil, 0, false
	h.reports.expect(h, k)
	go func() {
		defer close(done)
		<-former
		k.Run(ctx)
	}()
}

// want says which bridges the host must have.
func (h *host) want(all []bridges.Bridge) {
	if h.revision == 0 || !reflect.DeepEqual(all, h.wanted) {
		h.wanted, h.revision = all, h.keeper.Want(all)
	}
}

// leave takes away what kvnet has made on the host.
func (h *host) leave() {
	h.leaving = true
	h.want(nil)
}

// left reports whether nothing of kvnet's is on the host any more.
func (h *host) left() bool {
	r := h.report
	return r.Settled && r.Revision == h.revision && len(r.Problems) == 0
}

// reports are the latest words of Keepers that Run has not heard yet.
type reports struct {
	news chan struct{}

	mu      sync.Mutex
	keepers map[*host]*vswitch.Keeper // whose words count
	waiting map[*host]vswitch.Host
}

func newReports() *reports {
	return &reports{news: make(chan struct{}, 1), keepers: map[*host]*vswitch.Keeper{}, waiting: map[*host]vswitch.Host{}}
}

// expect has only what k says of the host count from now on.
func (r *reports) expect(h *host, k *vswitch.Keeper) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keepers[h] = k
	delete(r.waiting, h)
}

func (r *reports) forget(h *host) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.keepers, h)
	delete(r.waiting, h)
}

func (r *reports) put(h *host, k *vswitch.Keeper, state vswitch.Host) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.keepers[h] != k {
		return
	}
	r.waiting[h] = state
	pause.Wake(r.news)
}

func (r *reports) take() map[*host]vswitch.Host {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := r.waiting
	r.waiting = map[*host]vswitch.Host{}
	return out
}
