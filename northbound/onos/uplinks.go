package onos

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// uplinkRemarks names the FLAT and VLAN networks of ONOS that may not work as before. ONOS sends a network
// to all uplinks of a node and lets networks share a VLAN id; a network that kvnet creates does neither.
func uplinkRemarks(ctx context.Context, s State, kvnet client.Client) ([]string, error) {
	if len(s[networks]) == 0 {
		return nil, nil
	}
	stored, err := kindOf(networks).present(ctx, kvnet)
	if err != nil {
		return nil, fmt.Errorf("read the networks of kvnet: %w", err)
	}
	var physical []*model.Network
	for _, raw := range s[networks] {
		key, form, err := kindOf(networks).parse(withoutNulls(raw))
		if err != nil {
			continue // the plan reports it
		}
		if present := stored[key]; present != nil {
			form = merged(form, present)
		}
		if n := form.(*api.Network).Apply(nil).(*model.Network); !n.Type.IsTunnel() {
			physical = append(physical, n)
		}
	}
	forms, err := kindOf(Nodes).present(ctx, kvnet)
	if err != nil {
		return nil, fmt.Errorf("read the nodes of kvnet: %w", err)
	}
	for _, raw := range s[Nodes] {
		if key, form, err := parseNode(withoutNulls(raw)); err == nil && forms[key] == nil {
			forms[key] = form
		}
	}
	var hosts []*model.Node
	for _, key := range slices.Sorted(maps.Keys(forms)) {
		hosts = append(hosts, forms[key].(*api.Node).Model())
	}
	return append(ambiguousUplinks(physical, hosts), sharedVLANs(physical, hosts)...), nil
}

func ambiguousUplinks(physical []*model.Network, hosts []*model.Node) (out []string) {
	for _, n := range physical {
		for _, h := range hosts {
			if uplinks := h.UplinksFor(n); len(uplinks) > 1 {
				out = append(out, fmt.Sprintf("Warning: network %s has several possible uplinks on node %s (%s), and a new network uses only the first. Set its physicalNetwork before kvnet adopt.",
					model.Shown(n.ID), model.Shown(h.Hostname), model.Shown(strings.Join(uplinks, ", "))))
				break
			}
		}
	}
	return out
}

func sharedVLANs(physical []*model.Network, hosts []*model.Node) (out []string) {
	byID := map[uint32][]*model.Network{}
	for _, n := range physical {
		id, ok := n.Segment()
		if !ok {
			continue
		}
		if i := slices.IndexFunc(byID[id], func(other *model.Network) bool { return mayShareUplink(other, n, hosts) }); i >= 0 {
			out = append(out, fmt.Sprintf("Warning: networks %s and %s share VLAN id %d; on one physical network, the one created later has no effect. Set their physicalNetwork, or merge them, before kvnet adopt.",
				model.Shown(byID[id][i].ID), model.Shown(n.ID), id))
		}
		byID[id] = append(byID[id], n)
	}
	return out
}

// mayShareUplink is false only if two networks are known to be on different physical networks.
func mayShareUplink(a, b *model.Network, hosts []*model.Node) bool {
	if a.PhysicalNetwork != "" && b.PhysicalNetwork != "" {
		return a.PhysicalNetwork == b.PhysicalNetwork
	}
	apart := false
	for _, h := range hosts {
		x, y := h.UplinksFor(a), h.UplinksFor(b)
		if slices.ContainsFunc(x, func(name string) bool { return slices.Contains(y, name) }) {
			return true
		}
		apart = apart || len(x) > 0 && len(y) > 0
	}
	return !apart
}
