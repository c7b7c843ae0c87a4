package bgp

import (
	"fmt"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
)

// Peerings returns the state of each peering, for describe and trace.
func (s *Service) Peerings() (out []model.BGPPeering) {
	for _, p := range s.peerings {
		session, _ := p.state()
		if reason := s.suspended.Load(); reason != nil {
			session.cause = *reason
		}
		out = append(out, model.BGPPeering{Server: s.host.Name, Peer: p.address, Networks: p.networks, Down: session.cause})
	}
	return out
}

// Findings returns what kvnet check reports of this server's peerings.
func (s *Service) Findings(subject string) (out []api.Finding) {
	if len(s.peerings) == 0 {
		return nil
	}
	add := func(severity string, f failure) {
		out = append(out, api.Finding{Severity: severity, Check: "bgp", Subject: subject, Found: f.cause, Cure: f.remedy})
	}
	if reason := s.suspended.Load(); reason != nil {
		return []api.Finding{{
			Severity: api.SeverityProblem, Check: "bgp", Subject: subject, Found: "it announces no routes: " + *reason,
			Affects: fmt.Sprintf("routed prefixes and floating IPs, once no server has announced them for %s", s.restartTime),
			Cure:    "restore the quorum and the gateways; if the store was rebuilt, create all objects and then run kvnet adopt",
		}}
	}
	for _, p := range s.peerings {
		for _, f := range p.problems(s.host.DB.Snapshot().View) {
			add(api.SeverityProblem, f)
		}
		if session, _ := p.state(); session.established() && !session.gracefulRestart {
			add(api.SeverityWarning, failure{
				fmt.Sprintf("BGP peer %s has no graceful restart, so traffic stops while no server runs", p.address), "enable graceful restart on the peer"})
		}
	}
	return out
}

// problems returns what keeps routes from the peer.
func (p *peering) problems(db state.View) (out []failure) {
	add := func(remedy, format string, args ...any) {
		out = append(out, failure{fmt.Sprintf("BGP peer %s ", p.address) + fmt.Sprintf(format, args...), remedy})
	}
	session, routes := p.state()
	if !session.established() {
		add(session.remedy, "is down: %s", session.cause)
	}
	for _, family := range model.Families {
		if session.established() && routes[family] > 0 && !slices.Contains(session.families, family) {
			add(fmt.Sprintf("on the peer, activate %s unicast for this neighbour", family), "does not accept the %s routes", family)
		}
	}
	for _, name := range p.networks {
		if why := whyNoRoutes(db, name); why != "" {
			add("name an external network in --bgp", "gets no routes of network %s, which %s", model.Shown(name), why)
		}
	}
	return out
}

// whyNoRoutes says why the network with a name can never have routes, or returns "".
func whyNoRoutes(db state.View, name string) string {
	why := "does not exist"
	for _, id := range model.IDsOfBGPNetwork(name) {
		switch n := db.Network(id); {
		case n == nil:
		case n.IsNodeEgress():
			why = "is the node egress: nobody outside can reach its routers"
		case n.Type.IsTunnel():
			why = "is a tunnel network"
		default:
			return ""
		}
	}
	return why
}
