package vswitch

import (
	"slices"

	"kvnet/southbound/bridges"
	"kvnet/southbound/ovsdb"
)

// When the OpenFlow versions of a bridge change, Open vSwitch keeps its rules but closes
// all its OpenFlow connections. Controllers are connected again at once.

const openFlow13 = "OpenFlow13"

// upTo13 are the versions of OpenFlow with which ovs-save uses no bundle.
var upTo13 = ovsdb.Set{"OpenFlow10", "OpenFlow11", "OpenFlow12", openFlow13}

// protocols returns the OpenFlow versions of a bridge with controllers. existing is its
// row if kvnet has not made it. Such a bridge keeps its versions; none means all.
//
// A metered bridge loses the versions after 1.3. With those, the scripts that restart
// Open vSwitch restore rules in one atomic bundle, which fails because meters are not
// restored. The change waits while another controller is connected.
func (p *planner) protocols(b bridges.Bridge, existing *ovsdb.Record) ovsdb.Set {
	if existing == nil {
		return ovsdb.Of(openFlow13)
	}
	versions := setting("protocols").of(existing)
	if len(versions) > 0 && !slices.Contains(versions, any(openFlow13)) {
		versions = append(ovsdb.Of(openFlow13), versions...)
	}
	switch {
	case !b.Metered || p.otherControllerConnected(b, existing):
		return versions
	case len(versions) == 0:
		return upTo13
	}
	return slices.DeleteFunc(slices.Clone(versions), func(v any) bool { return !slices.Contains(upTo13, v) })
}

func (p *planner) otherControllerConnected(b bridges.Bridge, row *ovsdb.Record) bool {
	return slices.ContainsFunc(p.rows(row, "controller", tableController), func(c *ovsdb.Record) bool {
		return ovsdb.Atom[bool](c, "is_connected") && !p.made(c) && !slices.Contains(b.Controllers, ovsdb.Atom[string](c, "target"))
	})
}

// restoreProtocols returns the part of a bridge's release that changes its OpenFlow
// versions, if any. It must precede the removal of the last controller, because it would
// close the connection over which the bridge's rules are then put back. It returns nothing
// if the bridge would lose OpenFlow 1.3, which that connection needs.
func restoreProtocols(release *change) []ovsdb.Operation {
	versions, changed := release.columns["protocols"].(ovsdb.Set)
	if !changed || len(versions) > 0 && !slices.Contains(versions, any(openFlow13)) {
		return nil
	}
	return []ovsdb.Operation{ovsdb.Update(tableBridge, ovsdb.Row{"protocols": versions}, ovsdb.IsRow(release.row.ID))}
}
