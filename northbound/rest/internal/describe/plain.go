package describe

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis/mactable"
)

// maxMACLists bounds the lines for a guest that sends in every VLAN.
const maxMACLists = 512

// LearnedMACs lists the MACs of a plain network by VM and VLAN.
func LearnedMACs(tables []mactable.Table) []api.Detail {
	type vmInVLAN struct {
		vm   string
		vlan uint16
	}
	var d details
	lists := map[vmInVLAN][]string{}
	total := 0
	for _, t := range tables {
		if t.Err != nil {
			d.add("MACs on "+t.Worker, "unknown: "+t.Err.Error())
		}
		for _, e := range t.Entries {
			if p := t.Ports[e.Location]; p != nil {
				key := vmInVLAN{cmp.Or(p.QualifiedVMName(), p.Key()), e.VLAN}
				lists[key] = append(lists[key], e.MAC.String())
				total++
			}
		}
	}
	d.add("learned MACs", fmt.Sprint(total))
	keys := slices.SortedFunc(maps.Keys(lists), func(a, b vmInVLAN) int { return cmp.Or(cmp.Compare(a.vlan, b.vlan), cmp.Compare(a.vm, b.vm)) })
	for _, key := range keys[:min(len(keys), maxMACLists)] {
		name := "untagged at " + key.vm
		if key.vlan != 0 {
			name = fmt.Sprintf("VLAN %d at %s", key.vlan, key.vm)
		}
		slices.Sort(lists[key])
		d.add(name, slices.Compact(lists[key])...)
	}
	return d
}
