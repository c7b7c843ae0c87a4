package onos

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"kvnet/internal/quote"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// Action is what becomes of an object of ONOS's.
type Action string

// The actions.
const (
	Create  Action = "create"  // kvnet doesn't have it
	Equal   Action = "equal"   // kvnet has the same
	Carry   Action = "carry"   // kvnet has it, and has decided otherwise than ONOS
	Differs Action = "differs" // kvnet has another one, which stays
	Replace Action = "replace" // kvnet has another one, and was told to take ONOS's
	Refuse  Action = "refuse"  // kvnet can't have it
	Skip    Action = "skip"    // it is a port, and Kubernetes, from which ports come, has none
)

// Writes reports whether the action changes something.
func (a Action) Writes() bool { return a == Create || a == Carry || a == Replace }

// Item is one object of ONOS's.
type Item struct {
	// Kind is that of REST's paths, for example "floating-ip".
	Kind, Key string
	Action    Action
	// Reason says what differs, or why kvnet can't have the object.
	Reason string

	// Done and Warnings are what came of it.
	Done     bool
	Warnings []string

	kind *kind
	body any
}

// Plan is what has to be done so that kvnet knows what ONOS does.
type Plan struct {
	Items []*Item // in the order in which they are written
	// Remarks name networks that may not work as they did with ONOS.
	Remarks []string
	// Progress is called by Do before each item. It may be nil.
	Progress func(done, total int)
}

// Options say how a plan is made.
type Options struct {
	// Replace has kvnet's objects that differ give way to ONOS's.
	Replace bool
	// PortsOfKubernetes says that kvnet has all ports of Kubernetes. Others are of VMs whose end
	// ONOS has missed.
	PortsOfKubernetes bool
}

// NewPlan compares ONOS's objects with kvnet's.
func NewPlan(ctx context.Context, s State, kvnet client.Client, o Options) (*Plan, error) {
	p := &Plan{}
	for _, k := range kinds {
		if len(s[k.name]) == 0 {
			continue
		}
		present, err := k.present(ctx, kvnet)
		if err != nil {
			return nil, fmt.Errorf("read the %ss of kvnet: %w", k.name, err)
		}
		for _, raw := range s[k.name] {
			raw = withoutNulls(raw)
			key, form, err := k.parse(raw)
			if g, ok := form.(*api.SecurityGroup); ok {
				stored, _ := present[key].(*api.SecurityGroup)
				err = g.CheckUpdate(stored)
			}
			if err != nil {
				p.Items = append(p.Items, &Item{Kind: k.name, Key: calledIn(raw), Action: Refuse, Reason: err.Error()})
				continue
			}
			i := &Item{Kind: k.name, Key: key, Warnings: k.warnings(raw), kind: k}
			if err := i.decide(form, present[key], o); err != nil {
				return nil, fmt.Errorf("compare %s %s: %w", k.name, quote.Text(model.Shown(key)), err)
			}
			p.Items = append(p.Items, i)
		}
	}
	var err error
	if p.Remarks, err = uplinkRemarks(ctx, s, kvnet); err != nil {
		return nil, err
	}
	return p, nil
}

// present are kvnet's objects of the kind, by key.
func (k *kind) present(ctx context.Context, kvnet client.Client) (map[string]any, error) {
	list, err := k.read(ctx, kvnet)
	if err != nil {
		return nil, err
	}
	out := make(map[string]any, len(list))
	for _, raw := range list {
		key, form, err := k.parse(raw)
		if err != nil {
			return nil, err
		}
		out[key] = form
	}
	return out, nil
}

// decide says what becomes of an object. present is kvnet's, or nil.
func (i *Item) decide(onos, present any, o Options) error {
	if port, is := onos.(*api.Port); present == nil && is && o.PortsOfKubernetes {
		i.Action, i.Reason = Skip, fmt.Sprintf("VM %s of Kubernetes has no such interface", model.Shown(*port.VMName))
		return nil
	}
	if present == nil {
		i.Action, i.body = Create, onos
		return nil
	}
	whole := merged(onos, present)
	part := carried(present, whole)
	decided, err := differences(present, part)
	if err != nil {
		return err
	}
	others, err := differences(part, whole)
	if err != nil {
		return err
	}
	switch {
	case others != "" && o.Replace:
		i.Action, i.Reason, i.body = Replace, others, whole
	case decided != "":
		i.Action, i.Reason, i.body = Carry, decided, part
		if others != "" {
			i.Reason += "; other differences are kept: " + others
		}
	case others != "":
		i.Action, i.Reason = Differs, others
	default:
		i.Action = Equal
	}
	return nil
}

// calledIn is the name that an object gives itself, if it has one.
func calledIn(raw json.RawMessage) string {
	var o struct{ Hostname, NetworkID, MACAddress, ID, Name any }
	if json.Unmarshal(raw, &o) != nil {
		return "?"
	}
	for _, v := range []any{o.Hostname, o.MACAddress, o.NetworkID, o.ID, o.Name} {
		if s, ok := v.(string); ok {
			return cmp.Or(s, "?")
		}
	}
	return "?"
}
