package vswitch

import (
	"fmt"
	"maps"
	"slices"

	"kvnet/southbound/bridges"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// Problem says why a bridge or one of its ports isn't as wanted.
type Problem struct {
	// Bridge is the name of the bridge.
	Bridge string
	// Text is a sentence for people.
	Text string
	// Minor says that the bridge works in spite of it, at least for networks of other types.
	Minor bool
}

// newProblem shortens what a host may have made as long as it likes.
func newProblem(bridge, text string) Problem {
	const limit = 500
	return Problem{Bridge: bridge[:min(len(bridge), limit)], Text: text[:min(len(text), limit)]}
}

// String implements fmt.Stringer.
func (p Problem) String() string { return "bridge " + p.Bridge + ": " + p.Text }

// step is what has to be written about one bridge.
type step struct {
	bridge     string
	operations []ovsdb.Operation
	names      int // of new rows
	// first is the bridge if the step adds its first controller, last if it removes the last
	// one. Open vSwitch then drops all rules of the bridge, also those that aren't kvnet's.
	first, last *ovsdb.Record
}

// planner compares a database with what is wanted. It is a pure function of both.
type planner struct {
	marker
	*view
	wanted map[string]bridges.Bridge // those that kvnet may make or change
	homes  map[string]string         // the bridge of each wanted port

	steps    []step
	problems []Problem
}

// plan returns what makes the database equal to what is wanted, and what can't be.
func plan(v *view, cluster string, want []bridges.Bridge) ([]step, []Problem) {
	p := &planner{marker: marker(cluster), view: v, wanted: map[string]bridges.Bridge{}, homes: map[string]string{}}
	for _, b := range want {
		if reason := p.taken(b); reason != "" {
			p.problem(b.Name, "%s", reason)
			continue
		}
		p.wanted[b.Name] = b
		for _, port := range b.Ports {
			p.homes[port.Name] = b.Name
		}
	}
	for _, b := range want {
		if _, ok := p.wanted[b.Name]; ok {
			p.bridge(b)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(v.bridges)) {
		if _, ok := p.wanted[name]; !ok {
			p.unwanted(v.bridges[name])
		}
	}
	return p.steps, p.problems
}

func (p *planner) problem(bridge, format string, args ...any) {
	p.problems = append(p.problems, newProblem(bridge, fmt.Sprintf(format, args...)))
}

// taken says why a bridge can't be made or adopted; it is empty if it can.
func (p *planner) taken(b bridges.Bridge) string {
	row := p.bridges[b.Name]
	if row == nil {
		if i := p.interfaces[b.Name]; i != nil {
			return fmt.Sprintf("a port of bridge %s has its name", p.homeOf(i))
		}
		return ""
	}
	if p.made(row) || b.DPID == 0 {
		return ""
	}
	switch d := datapathID(row); d {
	case b.DPID:
		return ""
	case 0:
		return "it was not made by kvnet, and Open vSwitch has not reported its datapath id yet"
	default:
		return fmt.Sprintf("it was not made by kvnet and has the datapath id %s instead of %s, so it is left alone", d, b.DPID)
	}
}

// homeOf is the name of the bridge that an interface is in.
func (p *planner) homeOf(i *ovsdb.Record) string { return name(p.bridgeOf[p.portOf[i.ID].ID]) }

// name returns a name for a new row. It depends on the bridge alone, so that the same
// step is always the same operations.
func (p *planner) name(s *step) ovsdb.Named {
	s.names++
	return ovsdb.Named(fmt.Sprintf("new_%x_%d", s.bridge, s.names))
}

// bridge makes a bridge as it is wanted.
func (p *planner) bridge(b bridges.Bridge) {
	row := p.bridges[b.Name]
	s := step{bridge: b.Name}
	ports := p.portsOf(b, row, &s)
	controllers := p.controllersOf(b, row, &s)
	flowTables := p.flowTablesOf(b, row, &s)
	if row == nil {
		columns := p.new(p.bridgeSettings(b, nil)).row()
		columns["name"], columns["datapath_type"] = ovsdb.Of(b.Name), ovsdb.Of(b.DatapathType)
		columns["ports"], columns["controller"] = ports.come, controllers.come
		columns["flow_tables"] = flowTables.added
		id := p.name(&s)
		s.operations = append(s.operations, ovsdb.Insert(tableBridge, string(id), columns),
			ovsdb.Mutate(tableRoot, []ovsdb.Mutation{{Column: "bridges", Mutator: "insert", Value: ovsdb.Of(id)}}))
	} else {
		var existing *ovsdb.Record
		if !p.made(row) {
			existing = row
		}
		c := p.claim(tableBridge, row, p.bridgeSettings(b, existing))
		c.refer("ports", "delete", ports.gone)
		c.refer("ports", "insert", ports.come)
		c.refer("controller", "delete", controllers.gone)
		c.refer("controller", "insert", controllers.come)
		flowTables.addTo(c)
		s.operations = append(s.operations, c.operations()...)
		p.flushed(&s, row, controllers)
	}
	p.add(s)
}

func (p *planner) add(s step) {
	if len(s.operations) > 0 {
		p.steps = append(p.steps, s)
	}
}

// unwanted takes away what kvnet has made of a bridge that isn't wanted.
func (p *planner) unwanted(row *ovsdb.Record) {
	s := step{bridge: name(row)}
	if p.made(row) {
		for _, port := range p.rows(row, "ports", tablePort) {
			if !p.made(port) && name(port) != name(row) {
				p.problem(name(row), "it is no longer needed, but is kept because of port %s, which kvnet did not create", name(port))
				return
			}
		}
		s.operations = []ovsdb.Operation{ovsdb.Mutate(tableRoot, []ovsdb.Mutation{
			{Column: "bridges", Mutator: "delete", Value: ovsdb.Of(row.ID)}})}
		p.add(s)
		return
	}
	none := bridges.Bridge{Name: name(row)}
	ports, controllers := p.portsOf(none, row, &s), p.controllersOf(none, row, &s)
	c := p.release(tableBridge, row)
	c.refer("ports", "delete", ports.gone)
	c.refer("controller", "delete", controllers.gone)
	p.flowTablesOf(none, row, &s).addTo(c)
	s.operations = append(s.operations, c.operations()...)
	p.flushed(&s, row, controllers)
	if first := restoreProtocols(c); s.last != nil && first != nil {
		s = step{bridge: s.bridge, operations: first} // the rest follows with the next comparison
	}
	p.add(s)
}

// bridgeSettings are what the row of a bridge must hold. existing is the row if kvnet
// has not made it: then only what kvnet needs is changed.
func (p *planner) bridgeSettings(b bridges.Bridge, existing *ovsdb.Record) settings {
	s := settings{}
	if existing == nil {
		s = settings{
			"fail_mode": {}, "protocols": {}, "other_config:disable-in-band": {}, "other_config:datapath-id": {},
			"mcast_snooping_enable": ovsdb.Of(b.Snooping),
		}
	}
	if b.Physical {
		s["mcast_snooping_enable"] = ovsdb.Of(b.Snooping)
	}
	if b.DPID != 0 {
		s["other_config:datapath-id"] = ovsdb.Of(fmt.Sprintf("%016x", uint64(b.DPID)))
	}
	if b.NodeType != "" {
		s[id(externalids.NodeType)] = ovsdb.Of(string(b.NodeType))
	}
	if len(b.Controllers) > 0 {
		s["fail_mode"] = ovsdb.Of("secure")
		s["other_config:disable-in-band"] = ovsdb.Of("true")
		s["protocols"] = p.protocols(b, existing)
	}
	return s
}
