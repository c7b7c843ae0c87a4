package vswitch

import (
	"fmt"
	"slices"
	"strings"

	"kvnet/southbound/bridges"
	"kvnet/southbound/ovsdb"
)

// Types of datapaths.
const (
	kernelDatapath    = "system"
	userspaceDatapath = "netdev"
)

// datapaths chooses one datapath type for all bridges of a host: patch ports work only within a type.
type datapaths struct {
	marker
	*view
	// responsive says that ovs-vswitchd has applied a configuration during this session. Until then a bridge
	// may lack its datapath id only because the database has restarted.
	responsive bool
}

// supported returns the types that ovs-vswitchd offers; none if it has never run. It offers the kernel's
// even without the module.
func (d datapaths) supported() []string {
	return slices.Sorted(slices.Values(ovsdb.Atoms[string](d.root, "datapath_types")))
}

func (d datapaths) supports(kind string) bool {
	all := d.supported()
	return len(all) == 0 || slices.Contains(all, kind)
}

func (d datapaths) absent(bridge *ovsdb.Record) bool {
	return d.applied() && ovsdb.Atom[string](bridge, "datapath_id") == ""
}

// failed reports whether ovs-vswitchd cannot create a bridge.
func (d datapaths) failed(bridge *ovsdb.Record) bool {
	return !d.supports(datapathType(bridge)) || d.responsive && d.absent(bridge)
}

// inDoubt reports whether it takes a word from ovs-vswitchd to know whether a wanted bridge has failed.
func (d datapaths) inDoubt(want []bridges.Bridge) bool {
	return !d.responsive && slices.ContainsFunc(want, func(b bridges.Bridge) bool {
		return d.bridges[b.Name] != nil && d.absent(d.bridges[b.Name])
	})
}

// choose returns the type for the wanted bridges, of which br-int is the first. A bridge that works
// decides, because a change would interrupt its traffic. Next comes the setting, then what the host has.
func (d datapaths) choose(want []bridges.Bridge) (string, error) {
	for _, b := range want {
		if row := d.bridges[b.Name]; row != nil && !d.failed(row) {
			return datapathType(row), nil
		}
	}
	offered := strings.Join(d.supported(), ", ")
	if setting := want[0].DatapathType; setting != "" {
		if !d.supports(setting) {
			return "", fmt.Errorf("--datapath-type is %s, and the host's Open vSwitch supports only %s: leave the setting out", setting, offered)
		}
		return setting, nil
	}
	kernel := d.supports(kernelDatapath) && !d.agent().NoKernelDatapath
	if row := d.bridges[want[0].Name]; row != nil && d.supports(datapathType(row)) {
		// A host that has lost its kernel module waits for it: the userspace datapath is no substitute.
		if datapathType(row) != kernelDatapath || d.hasWorked(row) || !d.supports(userspaceDatapath) {
			return datapathType(row), nil
		}
		kernel = false
	}
	switch {
	case kernel:
		return kernelDatapath, nil
	case d.supports(userspaceDatapath):
		return userspaceDatapath, nil
	}
	return "", fmt.Errorf("the host has neither the kernel's datapath nor netdev; its Open vSwitch supports %s", offered)
}

// hasWorked reports whether a bridge has ever been connected, or is not kvnet's to change.
func (d datapaths) hasWorked(bridge *ovsdb.Record) bool {
	return !d.made(bridge) || slices.ContainsFunc(d.rows(bridge, "controller", tableController), func(c *ovsdb.Record) bool {
		_, seen := c.Key("external_ids", keyConnected)
		return seen
	})
}

// apply returns the wanted bridges with a type, and the steps that give it to failed bridges of kvnet's own.
func (d datapaths) apply(want []bridges.Bridge, kind string) (typed []bridges.Bridge, steps []step) {
	typed = slices.Clone(want)
	for i, b := range want {
		typed[i].DatapathType = kind
		if row := d.bridges[b.Name]; row != nil && d.made(row) && d.failed(row) && datapathType(row) != kind {
			steps = append(steps, step{bridge: b.Name, operations: []ovsdb.Operation{
				ovsdb.Update(tableBridge, ovsdb.Row{"datapath_type": ovsdb.Of(kind)}, ovsdb.IsRow(row.ID)),
			}})
		}
	}
	return typed, steps
}

// failure says why a bridge has failed, unless apply corrects that.
func (d datapaths) failure(name, kind string) string {
	row := d.bridges[name]
	if row == nil || !d.failed(row) || d.made(row) && datapathType(row) != kind {
		return ""
	}
	text := "Open vSwitch cannot create it with the datapath type " + datapathType(row)
	switch {
	case datapathType(row) != kind:
		return fmt.Sprintf("%s: ovs-vsctl set bridge %s datapath_type=%s", text, name, kind)
	case kind == kernelDatapath:
		return text + ": load the kernel module openvswitch, or set --datapath-type netdev"
	}
	return text + ": see the log of ovs-vswitchd"
}

// problems describes the wanted bridges that have failed, and a setting without effect.
func (d datapaths) problems(want []bridges.Bridge, kind string) (out []Problem) {
	for _, b := range want {
		if text := d.failure(b.Name, kind); text != "" {
			out = append(out, newProblem(b.Name, text))
		}
	}
	if b := want[0]; b.DatapathType != "" && b.DatapathType != kind {
		p := newProblem(b.Name, fmt.Sprintf("--datapath-type %s has no effect, because the host's bridges work with %s: deleting them changes that, and interrupts traffic",
			b.DatapathType, kind))
		p.Minor = true
		out = append(out, p)
	}
	return out
}
