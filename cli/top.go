package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// TopOrders are the orders that Top knows. The first is the default.
var TopOrders = []string{"traffic", "sent", "received", "drops", "name"}

// rates are the traffic of an object or member per second.
type rates struct {
	Key           string  `json:"key"`
	Name          string  `json:"name,omitempty"`
	SentBits      float64 `json:"sentBitsPerSecond"`
	ReceivedBits  float64 `json:"receivedBitsPerSecond"`
	RoutedBits    float64 `json:"routedBitsPerSecond,omitempty"`
	Packets       float64 `json:"packetsPerSecond"`
	Drops         float64 `json:"dropsPerSecond"`
	TopDropReason string  `json:"topDropReason,omitempty"`
	Members       []rates `json:"members,omitempty"`
	// Unknown says that a switch did not respond, so the rates are left at 0.
	Unknown bool `json:"unknown,omitempty"`
	// Distribution is that of a floating IP.
	Distribution *api.Distribution `json:"distribution,omitempty"`

	namespace string
}

// Top prints the rates of the named objects of a kind, or of all, from two readings of their counters.
func (s Session) Top(ctx context.Context, k *Kind, names []string, interval time.Duration, order string) error {
	rows, err := s.find(ctx, k, names)
	if err != nil {
		return err
	}
	if len(rows) == 0 && !s.Format.structured() {
		s.notef("No %s found%s.\n", k.Plural, s.scope(k))
		return nil
	}
	var samples [2]map[string]api.Traffic
	for i := range samples {
		if i > 0 && !pause.For(ctx, interval) {
			return ctx.Err()
		}
		if samples[i], err = s.sample(ctx, k, rows, len(names) > 0); err != nil {
			return fmt.Errorf("read the traffic of %s: %w", k.Plural, err)
		}
	}
	list, unread := []rates{}, []string(nil)
	for _, r := range rows {
		if before, after := samples[0][r.key], samples[1][r.key]; before.Key != "" && after.Key != "" {
			x := ratesBetween(before, after)
			x.namespace = r.namespace()
			if f, ok := r.value.(api.FloatingIP); ok {
				x.Distribution = f.Distribution
			}
			list, unread = append(list, x), append(append(unread, before.Unread...), after.Unread...)
		}
	}
	if slices.Sort(unread); len(unread) > 0 {
		s.notef("Warning: no response from %s\n", strings.Join(slices.Compact(unread), ", "))
	}
	slices.SortStableFunc(list, func(a, b rates) int {
		return cmp.Or(cmp.Compare(b.weight(order), a.weight(order)), strings.Compare(a.Name, b.Name))
	})
	if s.Format.structured() {
		return s.printValue(map[string]any{"items": list})
	}
	return s.print(new(table).format(s.topLines(k, list)))
}

// sample reads the counters of at least some rows, by key.
func (s Session) sample(ctx context.Context, k *Kind, rows []row, named bool) (map[string]api.Traffic, error) {
	if len(rows) == 1 {
		t, err := s.Client.Traffic(ctx, model.Kind(k.Singular), rows[0].key)
		return map[string]api.Traffic{t.Key: t}, err
	}
	selection := client.Selection{Namespace: s.Namespace}
	if named {
		for _, r := range rows {
			selection.Names = append(selection.Names, r.key)
		}
	}
	list, err := s.Client.SelectTraffic(ctx, model.Kind(k.Singular), selection)
	byKey := make(map[string]api.Traffic, len(list))
	for _, t := range list {
		byKey[t.Key] = t
	}
	return byKey, err
}

func ratesBetween(before, after api.Traffic) rates {
	seconds := after.Time.Sub(before.Time).Seconds()
	r := rates{Key: after.Key, Name: after.Name, Unknown: seconds <= 0 || len(before.Unread)+len(after.Unread) > 0}
	if r.Unknown {
		return r
	}
	rate := func(from, to uint64) float64 { return float64(to-min(from, to)) / seconds } // 0 across a reset
	bits := func(of *rates, from, to api.TrafficCounter) float64 {
		of.Packets += rate(from.Packets, to.Packets)
		return 8 * rate(from.Bytes, to.Bytes)
	}
	r.SentBits, r.ReceivedBits = bits(&r, before.Sent, after.Sent), bits(&r, before.Received, after.Received)
	if before.Routed != nil && after.Routed != nil {
		r.RoutedBits = bits(&r, *before.Routed, *after.Routed)
	}
	most := 0.0
	for i := range min(len(before.Drops), len(after.Drops)) {
		drops := rate(before.Drops[i].Packets, after.Drops[i].Packets)
		if r.Drops += drops; drops > most {
			most, r.TopDropReason = drops, after.Drops[i].Description
		}
	}
	for _, m := range after.Members {
		if i := slices.IndexFunc(before.Members, func(b api.MemberTraffic) bool { return b.Address == m.Address }); i >= 0 {
			x := rates{Key: after.Key, Name: m.Address}
			x.SentBits, x.ReceivedBits = bits(&x, before.Members[i].Sent, m.Sent), bits(&x, before.Members[i].Received, m.Received)
			r.Members = append(r.Members, x)
		}
	}
	return r
}

func (r rates) weight(order string) float64 {
	switch order {
	case "sent":
		return r.SentBits
	case "received":
		return r.ReceivedBits
	case "drops":
		return r.Drops
	case "name":
		return 0
	}
	return r.SentBits + r.ReceivedBits + r.RoutedBits
}

var topColumns = map[model.Kind][]string{
	model.KindPort:         {"VM", "MAC", "SENT", "RECEIVED", "PACKETS/S", "DROPS/S", "TOP DROP REASON"},
	model.KindRouter:       {"NAME", "SENT", "RECEIVED", "ROUTED", "PACKETS/S", "DROPS/S", "TOP DROP REASON"},
	model.KindFloatingIP:   {"ID", "ADDRESS", "SENT", "RECEIVED", "PACKETS/S", "DISTRIBUTION"},
	model.KindLoadBalancer: {"NAME", "MEMBER", "SENT", "RECEIVED", "PACKETS/S"},
}

func (s Session) topLines(k *Kind, list []rates) (lines [][]string) {
	columns := topColumns[model.Kind(k.Singular)]
	if s.AllNamespaces {
		columns = slices.Concat([]string{"NAMESPACE"}, columns)
	}
	if !s.NoHeaders {
		lines = append(lines, columns)
	}
	for _, object := range list {
		for _, r := range append([]rates{object}, object.Members...) {
			r.namespace = object.namespace
			cells := make([]string, len(columns))
			for i, column := range columns {
				cells[i] = cmp.Or(r.cell(column), none)
			}
			lines = append(lines, cells)
		}
	}
	return lines
}

func (r rates) cell(column string) string {
	rate := func(value float64, unit string) string {
		if r.Unknown {
			return "<unknown>"
		}
		return scaled(value, unit)
	}
	switch column {
	case "NAMESPACE":
		return r.namespace
	case "VM", "ADDRESS":
		return r.Name
	case "MEMBER":
		return cmp.Or(r.Name, "<all>")
	case "SENT":
		return rate(r.SentBits, "bit/s")
	case "RECEIVED":
		return rate(r.ReceivedBits, "bit/s")
	case "ROUTED":
		return rate(r.RoutedBits, "bit/s")
	case "PACKETS/S":
		return rate(r.Packets, "")
	case "DROPS/S":
		return rate(r.Drops, "")
	case "TOP DROP REASON":
		return r.TopDropReason
	case "DISTRIBUTION":
		return distributionCell(r.Distribution)
	}
	return r.Key
}
