package diagnosis

import (
	"fmt"
	"strings"

	"kvnet/internal/netid"
	"kvnet/model"
	"kvnet/model/state"
)

// UnreachableNodes names some of the nodes whose switches cannot confirm a deletion, or is empty.
func UnreachableNodes(db state.Snapshot) string {
	const shown = 3
	var names []string
	for n := range db.Nodes() {
		sw := db.Switch(n.IntegrationDPID())
		if db.NodeState(n.Hostname) != model.NodeInit && (sw == nil || !sw.Connected || sw.Silent) {
			names = append(names, n.Hostname)
		}
	}
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}

// holdDownWarnings says that an identifier is still reserved for its former holder. That is no news while all nodes are up.
func holdDownWarnings(db state.Snapshot, o model.Object) (warnings []string) {
	for _, h := range db.HoldDownsAgainst(o) {
		var text string
		switch id := netid.Parse(h.Identifier); {
		case id.IsNetwork():
			text = fmt.Sprint("the network has no effect until all nodes have removed the rules of the previous one with segmentId ", id.Number)
		case id.Kind == netid.KindMAC:
			text = "the router uses a substitute MAC until all nodes have removed the rules of the previous one with " + model.MAC(id.MAC).String()
		default:
			text = h.Identifier + " may lead to its previous holder until all gateways have removed that one's rules"
		}
		if nodes := UnreachableNodes(db); nodes != "" {
			warnings = append(warnings, text+"; not connected: "+nodes)
		}
	}
	return warnings
}
