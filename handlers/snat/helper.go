package snat

import (
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// HelpersName is the name of the handler of conntrack helpers.
const HelpersName = "helper"

// NewHelpers makes the handler that lets FTP and TFTP pass SNAT. It has an owner for each router.
func NewHelpers() handlers.Handler {
	return handlers.Handler{Name: HelpersName, Each: []handlers.Each{handlers.For(helpers)}}
}

// helpers repeat the rules that translate, with a helper for control connections. The helper rewrites the
// announced address, and expects exactly that connection.
func helpers(db state.View, r *model.Router, give handlers.Give) {
	s := shared{handlers.SiteOf(db, r.Name)}
	if !db.Policy().UsesHelpers() || !Delivers(db, r) || handlers.RequireExternalTag(s.Site) != nil {
		return
	}
	var rules []flow.Rule
	for _, h := range handlers.ConntrackHelpers {
		translate := s.translate()
		translate.Helper = h.Helper
		rules = append(rules, s.fromVMs(db, r.Internal, flow.PriorityStatefulSNAT+1, h.Match, append([]flow.Action{translate}, s.leave()...)...)...)
		if h.Match.IPProto == flow.ProtoTCP {
			h.Match.TCPFlags, translate.Table = opening, flow.TableGwSNATPort
			rules = append(rules, s.fromVMs(db, r.Internal, flow.PriorityBeginningEnd+1, h.Match, withMark(translate, handlers.MarkUnchecked)...)...)
		}
		// An expected connection from outside lives only if its first packet is committed. Register 1 keeps
		// the packet from coming here again.
		const committed = 2
		rules = append(rules, flow.Rule{
			Switch: s.Integration, Table: flow.TableGwDrop, Priority: flow.PriorityRelated,
			Match: flow.Match{
				Registers: flow.Register(1, 0), CTState: all(flow.CTTrk | flow.CTNew | flow.CTRel), EthType: flow.EthTypeIPv4, EthSrc: s.MAC, IPProto: h.Match.IPProto,
			},
			Actions: []flow.Action{handlers.Load(1, committed), flow.CT{Commit: true, Zone: s.Zone, Table: flow.TableGwDrop, NAT: flow.NAT{Kind: flow.NATKnown}}},
		})
	}
	give(handlers.OwnerOf(HelpersName, r.Name), flow.Set{Rules: rules}, nil)
}
