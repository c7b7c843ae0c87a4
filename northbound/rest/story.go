package rest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/gin-gonic/gin"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/internal/diagnosis"
	"kvnet/northbound/internal/fields"
	"kvnet/northbound/internal/inventory"
	"kvnet/northbound/rest/internal/view"
)

const storyEvents = 10

// story is what `kvnet describe` calls.
//
// @ID          describe
// @Summary     Describe an object
// @Description Its spec and status, what it waits for, its OpenFlow rules and its latest events.
// @Tags        diagnosis
// @Produce     json
// @Param       kind path string true "the kind" Enums(router,network,port,floating-ip,security-group,loadbalancer,node)
// @Param       key  path string true "the name or id; for a port, its MAC" extensions(x-example=edge)
// @Success     200 {object} api.Story "the description"
// @Failure     400,404
// @x-added     true
// @Router      /kvnet/v1/describe/{kind}/{key} [get]
func (s *Server) story(c *gin.Context) error {
	key, err := param(c, "key")
	if err != nil {
		return err
	}
	kind, db := model.Kind(c.Param("kind")), s.db.Snapshot()
	if !slices.Contains(model.WantedKinds, kind) {
		return refuse(http.StatusNotFound, "there is no kind %q", model.Shown(string(kind)))
	}
	if mac, err := model.ParseMAC(key); err == nil && kind == model.KindPort {
		key = mac.String()
	}
	o := db.Get(kind, key)
	if o == nil {
		return refuse(http.StatusNotFound, "there is no %s %q", kind, model.Shown(key))
	}
	out := Story{Origin: originOf(o), Decided: detailsOf(db, o), Warnings: diagnosis.Standing(db, o), SecurityRules: inventory.SecurityRules(db, o)}
	out.Problems = inventory.Problems(db, o)
	if out.Object, err = s.forms.of(db, o); err != nil {
		return err
	}
	if out.Spec, err = specOf(view.Object(db, o), out.Object); err != nil {
		return err
	}
	if out.Events, err = s.feed.Latest(kind, key, storyEvents); err != nil {
		return err
	}
	rules, err := s.diagnoser.RulesOf(kind, key)
	if err != nil {
		out.RulesError = err.Error()
		out.Warnings = append(out.Warnings, api.RulesUnknown+out.RulesError)
	}
	out.Flows, out.Waiting, out.Switches = rules.Flows, rules.Waiting, switchNames(db, o, rules.Flows)
	return s.answer(c, http.StatusOK, out)
}

// specOf returns text, the JSON of body, without the read-only fields. The others keep their order.
func specOf(body any, text json.RawMessage) (json.RawMessage, error) {
	var values map[string]json.RawMessage
	if err := json.Unmarshal(text, &values); err != nil {
		return nil, fmt.Errorf("separate spec and status: %w", err)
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
func switchNames(db state.Snapshot, o model.Object, flows []FlowView) map[string]string {
	var bridges map[model.DPID]handlers.Bridge
	if p, ok := o.(*model.Port); ok {
		bridges = bridgesNear(db, p)
	} else {
		bridges = handlers.Bridges(db.View)
	}
	names := map[string]string{}
	for _, f := range flows {
		id, _ := model.ParseDPID(f.Switch) // an invalid one has no bridge
		if b, ok := bridges[id]; ok {
			names[f.Switch] = b.Node + "/" + b.Name
		}
	}
	return names
}

// bridgesNear returns the bridges on which a port may have rules. Unlike handlers.Bridges, it reads no other ports.
func bridgesNear(db state.Snapshot, p *model.Port) map[model.DPID]handlers.Bridge {
	networks := []string{p.NetworkID}
	for r := range db.RoutersByInternal(p.NetworkID) {
		networks = append(networks, r.Internal...)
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
	if w, ok := o.(interface{ WrittenBy() *model.Origin }); ok && w.WrittenBy().Kind != "" {
		origin := w.WrittenBy()
		return "Kubernetes, " + origin.Kind + " " + cmp.Or(origin.Path(), origin.UID) // earlier releases stored no name
	}
	return "REST"
}
