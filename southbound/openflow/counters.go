package openflow

import (
	"context"
	"fmt"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow/wire"
)

// FlowsWithin reads the rules of a table whose match is m or narrower.
func (s *Session) FlowsWithin(ctx context.Context, table uint8, m flow.Match) ([]FlowEntry, error) {
	encoded, err := EncodeRule(flow.Rule{Table: table, Match: m})
	if err != nil {
		return nil, fmt.Errorf("read the rules of switch %s: %w", s.dpid, err)
	}
	body := flowStatsBody(FlowQuery{Table: table})
	body = append(body[:len(body)-len(emptyMatch)], encoded.Match...)
	return query(ctx, s, "the rules", wire.MultipartFlow, body, wire.DecodeFlows)
}

// PortStatsOf reads the counters of one port, or of wire.AnyPort.
func (s *Session) PortStatsOf(ctx context.Context, number uint32) ([]PortStats, error) {
	return query(ctx, s, "the statistics of ports", wire.MultipartPortStats, append(u32(number), 0, 0, 0, 0), wire.DecodePortStats)
}

// MeterDrops reads how many packets one meter has dropped, or each of wire.AllMeters.
func (s *Session) MeterDrops(ctx context.Context, id uint32) ([]wire.MeterDrops, error) {
	return query(ctx, s, "the statistics of meters", wire.MultipartMeterStats, append(u32(id), 0, 0, 0, 0), wire.DecodeMeterDrops)
}
