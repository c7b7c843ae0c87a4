package diagnosis

import (
	"fmt"
	"strings"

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
func holdDownWarnings(db state.Snapshot, o model.Object) []string {
	var text string
	switch x := o.(type) {
	case *model.Network:
		sameWire := func(other *model.Network) bool {
			return x.Type.IsTunnel() || x.Strict && other.PhysicalNetwork == x.PhysicalNetwork
		}
		if db.SegmentHeldDown(x, sameWire) {
			text = "the network has no effect until all nodes have removed the rules of the previous one with segmentId " + x.SegmentID
		}
	case *model.Router:
		if db.MACHeldDown(x.MAC, x.Name) {
			text = "the router uses a substitute MAC until all nodes have removed the rules of the previous one with " + x.MAC.String()
		}
	}
	if text == "" || UnreachableNodes(db) == "" {
		return nil
	}
	return []string{text + "; not connected: " + UnreachableNodes(db)}
}
