package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvnet/internal/spelling"
	"kvnet/model"
	"kvnet/model/connlog"
	"kvnet/northbound/api"
)

// HasTraffic reports whether objects of the kind have traffic counters.
func (k *Kind) HasTraffic() bool { return slices.Contains(api.TrafficKinds, model.Kind(k.Singular)) }

// describeTraffic adds the counters of an object. The rest of a description is useful without them.
func (s Session) describeTraffic(ctx context.Context, p *page, k *Kind, key string) {
	if !k.HasTraffic() {
		return
	}
	t, err := s.Client.Traffic(ctx, model.Kind(k.Singular), key)
	if err != nil {
		p.sentences("Traffic", []string{"unavailable: " + err.Error()})
		return
	}
	p.traffic(k, t)
}

func (p *page) traffic(k *Kind, t api.Traffic) {
	var incomplete string
	if len(t.Unread) > 0 {
		incomplete = " (incomplete: no response from " + strings.Join(t.Unread, ", ") + ")"
	}
	sent, received := "to the external network:", "from the external network:"
	switch k {
	case ports:
		sent, received = "sent by the VM:", "received by the VM:"
		if _, isPod := model.CutPodPrefix(t.Name); isPod {
			sent = "sent by the pod:"
			received = "received by the pod:"
		}
	case loadBalancers:
		sent, received = "replies:", "requests:"
	}
	lines := [][]string{{received, totals(t.Received)}, {sent, totals(t.Sent)}}
	if t.Routed != nil {
		lines = append(lines, []string{"between its networks and to peers:", totals(*t.Routed)})
	}
	p.section("Traffic"+incomplete, lines)
	lines = nil
	for _, m := range t.Members {
		lines = append(lines, []string{"to " + m.Address + ":", totals(m.Received)}, []string{"from " + m.Address + ":", totals(m.Sent)})
	}
	p.section("Member traffic (includes SNAT and health checks)"+incomplete, lines)
	lines = nil
	for _, d := range t.Drops {
		lines = append(lines, []string{d.Description + ":", spelling.Count(d.Packets, "packet")})
	}
	p.section("Dropped"+incomplete, lines)
	lines = nil
	for _, c := range t.Connections {
		lines = append(lines, connectionCells(c))
	}
	p.section("Denied and audited connections", lines)
}

func connectionCells(c api.LoggedConnection) []string {
	service := c.Protocol
	if c.Port != 0 {
		service += fmt.Sprint("/", c.Port)
	}
	peer := "to " + c.Peer
	if c.Direction == string(connlog.Ingress) {
		peer = "from " + c.Peer
	}
	if c.PeerName != "" {
		peer += " (" + c.PeerName + ")"
	}
	if c.Peers != nil {
		peer += ", all in " + strings.Join(*c.Peers, " ")
	}
	cause := "no security group allows it"
	if c.Policy != "" {
		cause = "firewall policy " + c.Policy
	} else if c.Group != "" {
		cause = "security group " + c.Group
	}
	if c.Selector != "" {
		cause += ", for " + c.Selector
	}
	return []string{c.Time.UTC().Format(time.RFC3339), c.Verdict, service, peer, cause}
}

func totals(c api.TrafficCounter) string {
	return scaled(float64(c.Bytes), "B") + " in " + spelling.Count(c.Packets, "packet")
}

// scaled writes a value with three digits and an SI prefix.
func scaled(value float64, unit string) string {
	prefixes := []string{"", "k", "M", "G", "T", "P", "E"}
	for value >= 999.5 && len(prefixes) > 1 {
		value, prefixes = value/1000, prefixes[1:]
	}
	return fmt.Sprintf("%.3g%s%s", value, prefixes[0], unit)
}
