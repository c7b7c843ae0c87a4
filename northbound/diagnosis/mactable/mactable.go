// Package mactable reads from the switches which MACs they have learned in a plain network.
package mactable

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

const (
	parallelSwitches = 16
	readTimeout      = 5 * time.Second
)

// Table is what the br-int of one worker has learned. That includes all that its br-tun has.
type Table struct {
	handlers.Switch
	// Ports are the network's ports on the bridge, by location.
	Ports   map[uint32]*model.Port
	Entries []handlers.LearnedMAC
	// Err says why the bridge could not be read.
	Err error
}

// Read returns the table of each worker with a port of the network. session returns nil for a switch that is not connected.
func Read(ctx context.Context, db state.View, session func(model.DPID) *openflow.Session, network string) []Table {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	db = db.CacheFacts()
	segment := handlers.TunnelSegment(handlers.TunnelOf(db, network).Segment)
	ports := portsByBridge(db, network)
	switches := handlers.SwitchesOf(db, network)
	tables := make([]Table, len(switches))
	var g errgroup.Group
	g.SetLimit(parallelSwitches)
	for i, s := range switches {
		g.Go(func() error {
			entries, err := readEntries(ctx, session(s.DPID), segment)
			tables[i] = Table{s, ports[s.DPID], entries, err}
			return nil
		})
	}
	_ = g.Wait() // The tables have the errors.
	return tables
}

func portsByBridge(db state.View, network string) map[model.DPID]map[uint32]*model.Port {
	ports := map[model.DPID]map[uint32]*model.Port{}
	for p := range db.PortsByNetwork(network) {
		attachments, _ := handlers.AllAttachments(db, p)
		for _, a := range attachments {
			if ports[a.DPID] == nil {
				ports[a.DPID] = map[uint32]*model.Port{}
			}
			ports[a.DPID][handlers.PlainLocationOf(db, p, a.Worker)] = p
		}
	}
	return ports
}

func readEntries(ctx context.Context, s *openflow.Session, segment handlers.Segment) (entries []handlers.LearnedMAC, _ error) {
	if s == nil {
		return nil, errors.New("the switch is not connected")
	}
	rules, err := s.FlowsWithin(ctx, flow.TablePlainMACs, flow.Match{Registers: segment.Exactly()})
	for _, r := range rules {
		if r = r.WithoutTimeouts(); r.DecodeErr == nil {
			entries = append(entries, handlers.ParseLearnedMAC(r.Rule.Match, r.Rule.Actions))
		}
	}
	return entries, err
}
