package diagnosis

import (
	"strings"
	"unicode"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
	"kvnet/southbound/bridges"
)

// maxInterfaceName is IFNAMSIZ of Linux, without the terminating zero.
const maxInterfaceName = 15

// unusableUplinks names the faults of a node's uplinks that its own fields show. Its bootstrap would find them only later.
func unusableUplinks(_ state.Snapshot, n *model.Node) (out lint.Findings) {
	if !bridges.Managed(n) {
		return nil
	}
	for i, p := range n.PhysIntfs {
		if p.Intf == "" || len(p.Intf) > maxInterfaceName || strings.ContainsAny(p.Intf, "/:") || strings.ContainsFunc(p.Intf, unicode.IsSpace) {
			out.Add("{phyIntfs[%d].intf} %q of %s cannot be the name of an interface, which has 1 to %d characters, and no space, slash or colon",
				i, model.Shown(p.Intf), model.RefOf(n), maxInterfaceName)
		}
	}
	_, problems, err := bridges.OfNode(n, nil, bridges.Settings{})
	if err != nil || len(model.LintBridgeIDs(n)) > 0 { // InvalidDatapathID has the finding
		return out
	}
	for _, p := range problems {
		out.Add("{phyIntfs} of %s: %s", model.RefOf(n), string(p))
	}
	return out
}
