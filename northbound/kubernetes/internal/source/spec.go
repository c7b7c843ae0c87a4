package source

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/api"
	"kvnet/northbound/kubernetes/internal/team"
)

// ONOS's own kinds have the JSON of REST as spec. What they are called there counts, and not
// the name in the metadata.

// specOf reads the spec of an object as REST reads a body.
func specOf[T any, E interface {
	*T
	api.Object
}](raw []byte) (E, error) {
	spec, err := rawSpec(raw)
	if err != nil {
		return nil, err
	}
	b, err := api.Decode[T, E](spec)
	if err != nil {
		return nil, fmt.Errorf("spec: %w", err)
	}
	return b, nil
}

func rawSpec(raw []byte) (json.RawMessage, error) {
	var o struct {
		Spec json.RawMessage `json:"spec"`
	}
	if err := json.Unmarshal(raw, &o); err != nil {
		return nil, err
	}
	if len(o.Spec) == 0 {
		return nil, errors.New("spec is missing")
	}
	return o.Spec, nil
}

func floatingIPOf(_ *metav1.ObjectMeta, raw []byte) (Wanted, error) {
	return given(specOf[api.FloatingIP](raw))
}

func loadBalancerOf(_ *metav1.ObjectMeta, raw []byte) (Wanted, error) {
	return given(specOf[api.LoadBalancer](raw))
}

func securityGroupOf(_ *metav1.ObjectMeta, raw []byte) (Wanted, error) {
	return given(specOf[api.SecurityGroup](raw))
}

// given makes sure that there is nothing wanted beside an error.
func given(w Wanted, err error) (Wanted, error) {
	if err != nil {
		return nil, err
	}
	return w, nil
}

// router is a router whose spec is applied again and again.
type router struct{ *api.Router }

func routerOf(m *metav1.ObjectMeta, raw []byte) (Wanted, error) {
	r, err := specOf[api.Router](raw)
	if err != nil {
		return nil, err
	}
	if m.DeletionTimestamp != nil { // a finalizer keeps the router, but not its consent
		for i := range r.Peerings {
			r.Peerings[i].Key = new(defaults.EndedPeeringKey(r.Key()))
		}
	}
	return router{r}, nil
}

// consentOf returns that of a VirtualRouter. If that is invalid, wanted is nil, and its networks and each entry are read alone.
func consentOf(wanted Wanted, raw []byte) (c team.Consent) {
	if wanted != nil {
		r := wanted.Apply(nil).(*model.Router)
		return team.Consent{Peerings: r.Peerings, Networks: r.Internal}
	}
	var o struct {
		Spec struct {
			Internal json.RawMessage   `json:"internal"`
			Peerings []json.RawMessage `json:"peerings"`
		} `json:"spec"`
	}
	o.Spec.Internal = json.RawMessage("[]")
	_ = json.Unmarshal(raw, &o) // What cannot be read consents to nothing.
	networks := routerWith(`"internal":%s`, o.Spec.Internal)
	if networks == nil {
		return c
	}
	c.Networks = networks.Internal
	for _, entry := range o.Spec.Peerings {
		if r := routerWith(`"peerings":[%s]`, entry); r != nil {
			c.Peerings = append(c.Peerings, r.Peerings...)
		}
	}
	return c
}

// routerWith reads one field as REST does, which has it within routers only. It returns nil if the value is invalid.
func routerWith(field string, value json.RawMessage) *model.Router {
	r, err := api.Decode[api.Router](fmt.Appendf(nil, `{"name":"-","mac":"02:00:00:00:00:01",`+field+`}`, value))
	if err != nil {
		return nil
	}
	return r.Apply(nil).(*model.Router)
}

// Apply implements wanted. A gateway or a MAC of the upstream router is a new wish only if it
// differs from the one that was written last: what the leader has decided since then stays.
func (r router) Apply(before model.Object) model.Object {
	out := r.Router.Apply(before).(*model.Router)
	old, _ := before.(*model.Router)
	if old == nil {
		return out
	}
	if out.Gateway == old.Gateway {
		out.GatewayWrite = old.GatewayWrite
	}
	if out.Peer != nil && old.Peer != nil && out.Peer.IP == old.Peer.IP && out.Peer.MAC == old.Peer.MAC {
		out.Peer.Write = old.Peer.Write
	}
	return out
}

// Rule is a rule of a security group. Its key is that of the group.
type Rule struct{ model.SecurityGroupRule }

// Key implements wanted.
func (r Rule) Key() string { return r.SecurityGroupID }

// Apply implements wanted. A rule makes no group.
func (r Rule) Apply(old model.Object) model.Object { return old }

func securityGroupRuleOf(_ *metav1.ObjectMeta, raw []byte) (Wanted, error) {
	spec, err := rawSpec(raw)
	if err != nil {
		return nil, err
	}
	const group = `{"id":"-","name":"-","rules":[%s]}` // REST has rules within groups only
	g, err := api.Decode[api.SecurityGroup](fmt.Appendf(nil, group, spec))
	if err != nil {
		return nil, fmt.Errorf("spec: %s", strings.ReplaceAll(err.Error(), "rules[0].", ""))
	}
	return Rule{g.Apply(nil).(*model.SecurityGroup).Rules[0]}, nil
}

// RuleOf returns the rule of a valid SecurityGroupRule.
func RuleOf(o *Object) model.SecurityGroupRule {
	r := o.Wanted.(Rule).SecurityGroupRule
	r.Origin = o.Origin()
	return r
}
