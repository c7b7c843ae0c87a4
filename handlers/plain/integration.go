package plain

import (
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// toTunnelBridge sends the frames of local VMs to br-tun, and no others.
var toTunnelBridge = act.Resubmit(flow.TableUplink)

func toPort(mac model.MAC) []flow.Action {
	return []flow.Action{handlers.SubjectOf(mac).Load(), act.Resubmit(flow.TableOutput)}
}

// integrationBridge writes the rules that are equal on each br-int. They skip port security, services and security groups.
func integrationBridge(network rule.Draft) {
	network.In(flow.TablePortSecurity, priorityNetwork).Goto(flow.TableForward)
	// A migration target waits for RARP there.
	network.In(flow.TablePortSecurity, priorityClass).EthType(flow.EthTypeRARP).Goto(flow.TableServices)
	network.In(flow.TableForward, priorityNetwork).Drop()
	network.In(flow.TableForward, priorityClass).If(reg.FromElsewhere).After(learnAt(handlers.LocationRemote)...).Do(deliver...)
	refresh(network, handlers.LocationRemote)
	controlFrames(network)
}

// floodLists writes the rules of a br-int that list its ports: for floods, and for MACs on other workers.
func floodLists(network rule.Draft, local []member) {
	all := []flow.Action{act.Resubmit(flow.TablePlainControl), act.Resubmit(flow.TableFloodLimit), toTunnelBridge, markFlooded}
	remote := []flow.Action{toTunnelBridge, markFlooded}
	for _, m := range local {
		all = append(all, toPort(m.mac)...)
		if m.isMigrating() {
			remote = append(remote, toPort(m.mac)...)
		}
	}
	network.In(flow.TablePlainDeliver, flow.PriorityGeneral).Do(all...)
	toLocation(network, handlers.LocationRemote).Do(remote...)
}

// port makes each interface of a port a location. A quarantined port gets none, so it neither sends nor receives.
func port(db state.View, p *model.Port, out *rule.Output) {
	if !handlers.IsPlain(db, p.NetworkID) {
		return
	}
	attachments, _ := handlers.AllAttachments(db, p)
	output := toPort(p.MAC)
	if (member{p.MAC, attachments}).isMigrating() {
		output = slices.Insert(output, 0, toTunnelBridge)
	}
	set := out.Owner(db, name, "port", p.Key())
	policy := db.QuarantinedBy(p)
	if policy != "" && db.FirewallPolicy(policy) == nil {
		set.WaitFor(model.NotFound(model.KindFirewallPolicy, policy))
	}
	for _, a := range attachments {
		network := set.On(a.DPID).Registers(a.Segment.Exactly())
		sent := network.About(p.MAC)
		if policy != "" {
			sent.In(flow.TableForward, prioritySender).After(reg.DeniedEgress.Load()).Goto(flow.TableDrops)
			continue
		}
		location := handlers.PlainLocationOf(db, p, a.Worker)
		sent.In(flow.TableForward, prioritySender).After(learnAt(location)...).Do(deliver...)
		flooded := sent.In(flow.TableFloodLimit, prioritySender)
		flooded.Do(flow.Meter{ID: location, Packets: model.MaxFloodRate})
		flooded.Above().If(reg.ControlFrame).Do(flow.Meter{ID: handlers.ControlMeterOf(db, p, a.Worker), Packets: model.MaxFloodRate})
		refresh(network, location)
		toLocation(network, location).Do(output...)
	}
}
