package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// way puts a leg into words. request is the packet that began the exchange.
func (f *fabric) way(l leg, request trace.Packet) api.Way {
	last := l.path.Packet
	w := api.Way{Sender: l.sender.String(), Packet: l.packet.String(), Arrives: l.arrives(), End: f.end(l, request), Source: last.Source(), Destination: last.Destination()}
	w.FromVM = l.sender.port != nil
	w.Responder = f.responder(l)
	for i, s := range l.path.Steps {
		step, after := api.Step{Node: s.Bridge.Node, Bridge: s.Bridge.Name}, last
		rest := l.path.Steps[i+1:]
		for len(rest) > 0 && (isLimit(rest[0]) || isSubroutine(rest[0]) || choosesSourceMAC(rest[0])) { // it reads as a part of this step
			rest = rest[1:]
		}
		if len(rest) > 0 {
			after = rest[0].Packet
		}
		switch {
		case s.Hop != nil && s.Hop.Bridge == nil:
			continue // the end says it
		case s.Hop != nil:
			step.Does, step.Via = s.Hop.Text, s.Hop.Via
		case s.Rule == nil:
			step.Table, step.Does, step.Minor = new(s.Table), "no rule matches", len(rest) > 0
		default:
			step.Table, step.Owner, step.Rule = new(s.Table), string(f.ownerOf(s)), s.Rule.String()
			step.Does, step.Minor = f.does(s, after, len(rest) > 0 && rest[0].Hop == nil)
			step.Minor = step.Minor || isSubroutine(s) || isFallbackLookup(l.path.Steps[:i+1])
		}
		if stage := f.stageLabel(l.path.Steps[:i+1]); s.Hop == nil && stage != "" {
			step.Does = stage + ": " + step.Does
		}
		w.Steps = append(w.Steps, step)
	}
	return w
}

// responder returns the router for which a switch has replied to a ping, or nil.
func (f *fabric) responder(l leg) *api.Link {
	reply := l.path.Packet
	if !l.arrives() || reply.ICMPType == l.packet.ICMPType {
		return nil
	}
	r := cmp.Or(f.DB.RouterByMAC(reply.EthSrc), routerOutside(f.DB, l.packet.Dst))
	if r == nil {
		return nil
	}
	return &api.Link{Text: "router " + r.Name, Kind: model.KindRouter, Key: r.Name}
}

// isSubroutine reports whether a step only prepares the later actions of the rule before it.
func isSubroutine(s trace.Step) bool {
	return s.Hop == nil && (s.Table == flow.TableUntag || s.Table == flow.TableGwSenderLabel)
}

// choosesSourceMAC reports whether a step is the lookup that a worker's route makes before it sends the packet.
func choosesSourceMAC(s trace.Step) bool {
	return s.Hop == nil && s.Bridge.Name == model.BridgeTunnel && s.Table == flow.TableRouteSource
}

// isFallbackLookup reports whether the last step looks up the upstream router's MAC, in case the next hop's is unknown.
func isFallbackLookup(steps []trace.Step) bool {
	n := len(steps)
	return n > 1 && steps[n-1].Table == flow.TableGwLearned && steps[n-2].Table == flow.TableGwNextHop
}

// ownerOf returns the owner of a step's rule. Of several, it is the one that belongs to a router, port or
// network of the packet, or none: the first may be another tenant's.
func (f *fabric) ownerOf(s trace.Step) flow.Owner {
	if len(s.Rule.SharedWith) == 0 {
		return s.Rule.Owner
	}
	var related []func(flow.Owner) bool
	macs := []model.MAC{s.Packet.EthDst, s.Packet.EthSrc}
	for _, mac := range macs {
		if r := f.DB.RouterByMAC(mac); r != nil {
			related = append(related, all.OwnersOf(model.KindRouter, r.Name))
		}
	}
	for _, mac := range macs {
		if p := f.portWith(mac); p != nil {
			related = append(related, all.OwnersOf(model.KindPort, p.Key()), all.OwnersOf(model.KindNetwork, p.NetworkID))
			for _, id := range p.SecurityGroups {
				related = append(related, all.OwnersOf(model.KindSecurityGroup, id))
			}
		}
	}
	owners := append([]flow.Owner{s.Rule.Owner}, s.Rule.SharedWith...)
	for _, belongs := range related {
		if i := slices.IndexFunc(owners, belongs); i >= 0 {
			return owners[i]
		}
	}
	return ""
}

// does says what the rule of a step does. after is the packet as the rule leaves it. stays says that
// the traced packet goes on in the bridge, so that what the rule sends is a copy.
func (f *fabric) does(s trace.Step, after trace.Packet, stays bool) (text string, minor bool) {
	r := s.Rule
	if text, minor := plainStep(s); text != "" {
		return text, minor
	}
	if text := f.decides(s); text != "" {
		return text, false
	}
	if parts, ok := desired.OwnerParts("securitygroup/group", r.Owner); ok {
		return "security group " + f.groupNames(parts[0]) + " allows it", false
	}
	if text := f.limitStep(s); text != "" {
		return text, false
	}
	var tracking, sending []string
	next := r.Goto
	for a := range flow.Deep(r.Actions) {
		switch a := a.(type) {
		case flow.CT:
			if a.Commit {
				tracking = append(tracking, "records the connection")
			} else {
				tracking = append(tracking, "looks up the connection")
			}
		case flow.ToGroup:
			sending = append(sending, "chooses a member")
		case flow.Output:
			text := f.sends(s.Bridge, a.Port)
			if stays {
				text = strings.Replace(text, " it ", " a copy ", 1)
			}
			sending = appendNew(sending, "%s", text)
		case flow.ToControllerWithData:
			sending = append(sending, "sends it to the node's agent")
		case flow.Resubmit:
			if a != handlers.LimitIngress && a != handlers.LimitEgress && a.Table != flow.TableLogFilter && a.Table != flow.TableLog && a.Table != flow.TableAgentLease {
				next = a.Table
			}
		}
	}
	if text := f.routeStep(s, after); text != "" {
		return strings.Join(append([]string{text}, sending...), ", "), false
	}
	if text := checksLength(r); text != "" {
		return text, false
	}
	switch all := append(append(tracking, f.changes(s.Packet, after)...), sending...); {
	case len(all) > 0:
		return strings.Join(all, ", "), stays && s.Table == flow.TableInterface
	case next == 0, next == flow.TableDrops:
		return "drops it", false
	}
	if purpose := f.purpose(s); purpose != "" {
		return purpose, false
	}
	return fmt.Sprintf("continues in table %d", next), r.Owner != foreign
}

func (f *fabric) changes(before, after trace.Packet) (out []string) {
	if after.ICMPType != before.ICMPType {
		return []string{"replies to the ping"}
	}
	if after.Source() != before.Source() {
		out = append(out, "changes the source to "+after.Source())
	}
	if after.Destination() != before.Destination() {
		out = append(out, "changes the destination to "+after.Destination())
	}
	if r := f.DB.RouterByMAC(after.EthSrc); r != nil && after.EthSrc != before.EthSrc && len(out) == 0 {
		out = append(out, "passes it to router "+r.Name)
	}
	if p := f.DB.Port(after.EthDst); p != nil && after.EthDst != before.EthDst {
		out = append(out, "addresses it to "+vmName(p))
	}
	switch after.VLAN {
	case before.VLAN:
	case 0:
		out = append(out, "removes "+tagName(before.VLAN))
	default:
		out = append(out, "sets "+tagName(after.VLAN))
	}
	return out
}

func (f *fabric) sends(b *trace.Bridge, to flow.Port) string {
	switch to {
	case flow.Normal:
		return "forwards it by its MAC"
	case flow.Flood:
		return "sends it to all ports"
	case flow.InPort:
		return "sends it back"
	case flow.Controller:
		return "sends it to the kvnet server"
	}
	p, _ := b.Port(to)
	if f.isAssumed(b, p) {
		return "sends it to " + f.interfaceName(b, p)
	}
	return "sends it to port " + portName(p)
}

// groupNames names any of some security groups.
func (f *fabric) groupNames(ids ...string) string {
	return strings.Join(diagnosis.GroupNames(f.DB.View, ids...), " or ")
}

func portName(p trace.Port) string {
	switch {
	case p.Name != "":
		return p.Name
	case p.Number != 0:
		return fmt.Sprint(p.Number)
	}
	return p.MAC.String()
}
