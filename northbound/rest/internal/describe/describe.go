// Package describe collects what kvnet describe and the status page show of one object.
package describe

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/api/fields"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/check"
	"kvnet/northbound/rest/internal/inventory"
)

// Object returns the description of o, without events. body is its REST form, and text the JSON of that.
func Object(db state.Snapshot, o model.Object, body any, text json.RawMessage, rules api.FlowsReport, checked check.State) (api.Story, error) {
	spec, err := specOf(body, text)
	var problems []string
	for _, f := range checked.Findings {
		if f.Severity == api.SeverityProblem {
			problems = append(problems, f.SentenceFor(model.RefOf(o)))
		}
	}
	securityRules := inventory.SecurityRules(db, o)
	return api.Story{
		Readiness: &checked.Readiness, Findings: checked.Findings, GroupNames: groupNames(db, o, securityRules),
		Object: text, Spec: spec, Origin: originOf(o), Decided: detailsOf(db, o), SecurityRules: securityRules,
		Problems: problems, Warnings: diagnosis.Standing(db, o), FirewallRules: inventory.FirewallRules(db, o),
		Flows: rules.Flows, Waiting: rules.Waiting, Switches: switchNames(db, o, rules.Flows),
	}, err
}

// groupNames returns how to show the groups of an object and of its rules, if that differs from their ids.
func groupNames(db state.Snapshot, o model.Object, rules []api.SecurityRuleSummary) map[string]string {
	var ids []string
	switch x := o.(type) {
	case *model.SecurityGroup:
		ids = append(ids, x.ID)
	case *model.Port:
		ids = append(ids, x.SecurityGroups...)
	}
	for _, r := range rules {
		ids = append(ids, r.RemoteGroup)
	}
	names := map[string]string{}
	for i, name := range diagnosis.GroupNames(db.View, ids...) {
		if name != ids[i] {
			names[ids[i]] = name
		}
	}
	return names
}

// specOf returns text, the JSON of body, without the read-only fields. The others keep their order.
func specOf(body any, text json.RawMessage) (json.RawMessage, error) {
	var values map[string]json.RawMessage
	if err := json.Unmarshal(text, &values); err != nil {
		return nil, fmt.Errorf("separate spec and status: %w", err)
	}
	if n, ok := body.(*api.Network); ok && n.IsPlain() { // These have fixed values, which only released clients need.
		for _, name := range []string{"cidr", "gatewayIp", "ipPool", "defaultRoute", "dhcp", "dedicatedBridge"} {
			delete(values, name)
		}
	}
	var spec []string
	for _, f := range fields.Of(reflect.Indirect(reflect.ValueOf(body)).Type()) {
		if value, ok := values[f.Name]; ok && !f.ReadOnly {
			spec = append(spec, fmt.Sprintf("%q:%s", f.Name, value))
		}
	}
	return json.RawMessage("{" + strings.Join(spec, ",") + "}"), nil
}

// switchNames returns node/bridge by datapath id for the switches of an object's rules.
func switchNames(db state.Snapshot, o model.Object, flows []api.FlowView) map[string]string {
	bridges, isComplete := bridgesNear(db, o), o.Kind() == model.KindPort
	names := map[string]string{}
	for _, f := range flows {
		id, _ := model.ParseDPID(f.Switch) // an invalid one has no bridge
		if _, ok := bridges[id]; !ok && !isComplete {
			bridges, isComplete = handlers.Bridges(db.View), true
		}
		if b, ok := bridges[id]; ok {
			names[f.Switch] = b.Node + "/" + b.Name
		}
	}
	return names
}

// bridgesNear returns the bridges that every node has, and for a port all on which it may have rules.
// Unlike handlers.Bridges, it reads no other ports.
func bridgesNear(db state.Snapshot, o model.Object) map[model.DPID]handlers.Bridge {
	var networks []string
	if p, ok := o.(*model.Port); ok {
		networks = append(networks, p.NetworkID)
		for r := range db.RoutersByInternal(p.NetworkID) {
			networks = append(networks, r.Internal...)
		}
	}
	out := map[model.DPID]handlers.Bridge{}
	for n := range db.Nodes() {
		add := func(id model.DPID, name string) { out[id] = handlers.Bridge{Node: n.Hostname, Name: name} }
		for _, id := range networks {
			if network := db.Network(id); network != nil && network.Type.IsTunnel() {
				segment, _ := network.Segment()
				add(model.TenantDPID(n.Hostname, segment), model.TenantBridge(segment))
			}
		}
		add(n.TunnelDPID(), model.BridgeTunnel)
		add(n.IntegrationDPID(), model.BridgeIntegration)
		if n.IsCombined() {
			add(n.GatewayDPID(), model.BridgeGateway)
		}
	}
	return out
}

func originOf(o model.Object) string {
	if origin := model.OriginOf(o); origin.Kind != "" {
		return "Kubernetes, " + origin.Kind + " " + cmp.Or(origin.Path(), origin.UID) // earlier releases stored no name
	}
	return "REST"
}
