package mld

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"golang.org/x/time/rate"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
)

const (
	// Reports leave in batches, so a flood of queries gets few of them, and the queue to a switch keeps room.
	batchInterval = 250 * time.Millisecond
	batchSize     = 256
	// robustness is how often a new group is reported.
	robustness = 2
	// refreshInterval is well below the 260 s after which switches forget a listener. It covers lost queries.
	refreshInterval = 100 * time.Second
	queueLen        = 256
)

// link is a VLAN of a gateway's uplink.
type link struct {
	sw   model.DPID
	port uint32
	tag  uint16
}

// membership is a group that a gateway listens to. It reports with its own MAC, since that of a router moves.
type membership struct {
	link
	mac   model.MAC
	group netip.Addr
}

// message is a report or a query.
type message struct {
	membership
	version version
}

// Reporter sends the reports of all gateways, while Run runs.
type Reporter struct {
	db       *state.DB
	send     func(sw model.DPID, port uint32, frame []byte) error
	log      *slog.Logger
	failures rate.Sometimes
	queries  chan message

	// These belong to Run.
	joined  map[link]map[membership]int // how many addresses need each
	pending map[message]int             // how often each is still to be sent
}

// NewReporter makes a Reporter. send must not block.
func NewReporter(db *state.DB, send func(sw model.DPID, port uint32, frame []byte) error, log *slog.Logger) *Reporter {
	return &Reporter{
		db: db, send: send, log: log, failures: rate.Sometimes{Interval: 10 * time.Second}, queries: make(chan message, queueLen),
		joined: map[link]map[membership]int{}, pending: map[message]int{},
	}
}

// HandlePacketIn takes a packet that the handler's rules have sent. It never blocks, and frame is not used afterwards.
func (r *Reporter) HandlePacketIn(sw model.DPID, inPort uint32, frame []byte) {
	if tag, group, v, ok := parseQuery(frame); ok {
		select {
		case r.queries <- message{membership{link: link{sw, inPort, tag}, group: group}, v}:
		default:
		}
	}
}

// Run reports until ctx ends. The ports of a switch are known only while it is connected, so its groups are reported again
// when it returns. No group is left explicitly: a gateway ignores the solicitations that it gets until the switches forget it.
func (r *Reporter) Run(ctx context.Context) error {
	sub, snap := r.db.Subscribe()
	defer sub.Close()
	routers := state.NewFollower[[]membership](state.Objects(model.KindRouter))
	r.follow(routers, routers.Renew(snap.View))
	refresh := time.NewTicker(refreshInterval)
	defer refresh.Stop()
	var paused <-chan time.Time
	for {
		if paused == nil && len(r.pending) > 0 {
			r.sendBatch()
			paused = time.After(batchInterval)
		}
		select {
		case <-sub.C():
			next, changes := sub.Take()
			r.follow(routers, routers.Update(next.View, changes))
			for _, c := range decide.ChangedUplinks(next.View, changes) {
				r.reportUplink(next.SwitchPort(c.Switch, c.Port))
			}
		case q := <-r.queries:
			for m := range r.joined[q.link] {
				if q.group.IsUnspecified() || q.group == m.group {
					r.plan(m, 1, q.version)
				}
			}
		case <-refresh.C:
			for _, members := range r.joined {
				for m := range members {
					r.plan(m, 1, version1, version2)
				}
			}
		case <-paused:
			paused = nil
		case <-ctx.Done():
			return nil
		}
	}
}

// follow updates the groups of routers. It reports new ones in both versions, because a new leader or gateway has heard no query.
func (r *Reporter) follow(routers *state.Follower[[]membership], changed []*state.Unit[[]membership]) {
	for _, u := range changed {
		old := u.Data
		u.Data = nil
		if !u.Gone() {
			routers.Run(u, func(db state.View) { u.Data = membershipsOf(db.In(model.IPv6), u.Key) })
		}
		for _, m := range u.Data {
			if r.joined[m.link] == nil {
				r.joined[m.link] = map[membership]int{}
			}
			if r.joined[m.link][m]++; r.joined[m.link][m] == 1 {
				r.plan(m, robustness, version1, version2)
			}
		}
		for _, m := range old {
			if r.joined[m.link][m]--; r.joined[m.link][m] == 0 {
				delete(r.joined[m.link], m)
			}
			if len(r.joined[m.link]) == 0 {
				delete(r.joined, m.link)
			}
		}
	}
}

// reportUplink reports the groups behind a port again, because switches have them on the uplink's former cable. The port may be nil.
func (r *Reporter) reportUplink(port *model.SwitchPort) {
	for l, members := range r.joined {
		if port == nil || l.sw != port.DPID || l.port != port.Number {
			continue
		}
		for m := range members {
			r.plan(m, robustness, version1, version2)
		}
	}
}

func membershipsOf(db state.View, router string) (out []membership) {
	r := db.Router(router)
	if r == nil {
		return nil
	}
	site := handlers.SiteOf(db, router)
	if sw := db.Switch(site.Integration); sw == nil || sw.Foreign {
		return nil
	}
	for _, a := range attachmentsOf(db, r, site) {
		ports := []flow.Port{flow.NamedPort(site.Patch)}
		if a.internal != nil {
			ports = site.PortsTo(db, a.internal)
		}
		for _, named := range ports {
			port := db.SwitchPort(site.Integration, named.Name)
			if port == nil {
				continue
			}
			for _, ip := range a.addresses {
				out = append(out, membership{link{site.Integration, port.Number, a.tag}, site.ExternalMAC, packet.SolicitedNode(ip)})
			}
		}
	}
	return out
}

func (r *Reporter) plan(m membership, times int, versions ...version) {
	for _, v := range versions {
		r.pending[message{m, v}] = max(r.pending[message{m, v}], times)
	}
}

// sendBatch keeps the reports that a switch does not take.
func (r *Reporter) sendBatch() {
	sent := 0
	for m := range r.pending {
		if r.joined[m.link][m.membership] == 0 {
			delete(r.pending, m)
			continue
		}
		frame, err := reportFrame(m.mac, m.tag, m.group, m.version)
		if err == nil {
			err = r.send(m.sw, m.port, frame)
		}
		if err != nil {
			r.failures.Do(func() { r.log.Warn("an MLD report was not sent", "switch", m.sw, "group", m.group, "error", err) })
		} else if r.pending[m]--; r.pending[m] == 0 {
			delete(r.pending, m)
		}
		if sent++; sent == batchSize {
			return
		}
	}
}
