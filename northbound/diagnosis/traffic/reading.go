package traffic

import (
	"context"
	"errors"
	"iter"
	"maps"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/northbound/api"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/wire"
)

// query is a request to a switch.
type query struct {
	kind  queryKind
	table uint8  // of rules
	id    uint64 // a cookie, port number, meter id or handlers.Subject; or everything
}

type queryKind uint8

const (
	ruleStats queryKind = iota
	portStats
	meterStats
	dropStats // the learned rules of flow.TableDrops
)

// everything is the id of a query for all of its kind and table. Its low half is wire.AnyPort and wire.AllMeters.
const everything = ^uint64(0)

// maxSingleQueries is the most queries of one kind and table that are sent singly. Open vSwitch finds a cookie, port or
// meter by hash, so those cost the same on a switch of any size.
const maxSingleQueries = 16

// counter is one value in the response to a query.
type counter struct {
	query
	transmitted bool           // of a port: by the switch
	registers   flow.Registers // of a port's drops
	source      netip.Addr     // of a router's drops; invalid: all
}

// reading has the counters that are needed of one switch.
type reading map[counter]api.TrafficCounter

func (r reading) add(c counter, packets, bytes uint64) {
	if sum, needed := r[c]; needed {
		r[c] = api.TrafficCounter{Packets: sum.Packets + packets, Bytes: sum.Bytes + bytes}
	}
}

// queries returns requests whose responses have each counter once.
func (r reading) queries() (out []query) {
	classes := map[query]map[query]bool{}
	for c := range r {
		all := query{c.kind, c.table, everything}
		if classes[all] == nil {
			classes[all] = map[query]bool{}
		}
		if c.id != 0 { // the switch does not have it yet
			classes[all][c.query] = true
		}
	}
	for all, single := range classes {
		if len(single) > maxSingleQueries {
			out = append(out, all)
		} else {
			out = slices.AppendSeq(out, maps.Keys(single))
		}
	}
	return out
}

func (r reading) fill(ctx context.Context, s *openflow.Session) error {
	read := [...]func(context.Context, *openflow.Session, query) error{ruleStats: r.rules, portStats: r.ports, meterStats: r.meters, dropStats: r.drops}
	for _, q := range r.queries() {
		if err := read[q.kind](ctx, s, q); err != nil {
			return err
		}
	}
	return nil
}

func (r reading) rules(ctx context.Context, s *openflow.Session, q query) error {
	selection := openflow.FlowQuery{Table: q.table}
	if q.id != everything {
		selection.Cookie, selection.Mask = q.id, ^uint64(0)
	}
	return s.EachFlow(ctx, selection, func(rules iter.Seq[*openflow.FlowStats]) {
		for f := range rules {
			if f.Cookie&flow.CookieMask == flow.CookieMark {
				r.add(counter{query: query{ruleStats, f.Table, f.Cookie}}, f.Packets, f.Bytes)
			}
		}
	})
}

func (r reading) ports(ctx context.Context, s *openflow.Session, q query) error {
	const unavailable = ^uint64(0) // as for an interface that has just been deleted
	ports, err := s.PortStatsOf(ctx, uint32(q.id))
	for _, p := range ports {
		if q.id = uint64(p.Number); p.RxPackets != unavailable {
			r.add(counter{query: q}, p.RxPackets, p.RxBytes)
			r.add(counter{query: q, transmitted: true}, p.TxPackets, p.TxBytes)
		}
	}
	return err
}

func (r reading) meters(ctx context.Context, s *openflow.Session, q query) error {
	meters, err := s.MeterDrops(ctx, uint32(q.id))
	if refused := new(openflow.RefusedError); errors.As(err, &refused) {
		return nil // a meter that the switch lacks drops nothing
	}
	for _, m := range meters {
		q.id = uint64(m.ID)
		r.add(counter{query: q}, m.Packets, 0)
	}
	return err
}

func (r reading) drops(ctx context.Context, s *openflow.Session, q query) error {
	var within flow.Match
	if q.id != everything {
		within = handlers.Subject(q.id).Match(within)
	}
	rules, err := s.FlowsWithin(ctx, flow.TableDrops, within)
	for _, e := range rules {
		m, undecodable := wire.DecodeMatch(e.MatchBytes)
		if undecodable != nil || e.Idle == 0 { // not a learned counter
			continue
		}
		q.id = m.Metadata.Value
		packets := e.Packets + 1 // the rule has not seen the packet that it was learned from
		r.add(counter{query: q, registers: m.Registers}, packets, 0)
		if m.IPSrc.IsValid() {
			r.add(counter{query: q, source: m.IPSrc.Addr()}, packets, 0)
		}
	}
	return err
}
