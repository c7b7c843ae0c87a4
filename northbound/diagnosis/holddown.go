package diagnosis

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kvnet/model"
	"kvnet/model/netid"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// IsUnreachable reports whether a node may have rules, and cannot confirm their deletion.
func IsUnreachable(db state.Snapshot, n *model.Node) bool {
	sw := db.Switch(n.IntegrationDPID())
	return db.NodeState(n.Hostname) != model.NodeInit && (sw == nil || !sw.Connected || sw.Silent)
}

// DeletedWhileAbsent warns that deleting a node ends the hold-downs that wait for it. db is from before the deletion.
func DeletedWhileAbsent(db state.Snapshot, n *model.Node) lint.Findings {
	if !slices.ContainsFunc(db.Absences(), func(h *model.HoldDown) bool { return h.Holder == n.Hostname }) {
		return nil
	}
	return lint.Found("the node is not connected, so it keeps its rules: make sure that it is off, because their ids and addresses can now pass to other tenants")
}

// UnreachableNodes names some of the nodes whose switches cannot confirm a deletion, or is empty.
func UnreachableNodes(db state.Snapshot) string {
	const shown = 3
	var names []string
	for n := range db.Nodes() {
		if IsUnreachable(db, n) {
			names = append(names, n.Hostname)
		}
	}
	if len(names) > shown+1 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}

// holdDownWarnings says that an identifier is still reserved for its former holder. That is no news while all nodes are up.
func holdDownWarnings(db state.Snapshot, o model.Object) (out lint.Findings) {
	holds := db.HoldDownsAgainst(o)
	if n, ok := o.(*model.Network); ok && len(holds) == 0 && awaitsSurvey(db, n) {
		if nodes := UnreachableNodes(db); nodes != "" {
			return lint.Found("since the restore or adoption, a new network with a given {segmentId} has no effect until all nodes have connected; not connected: %s", nodes)
		}
	}
	for _, h := range holds {
		nodes := UnreachableNodes(db)
		switch id := netid.Parse(h.Identifier); {
		case nodes == "":
		case id.IsNetwork():
			out.Add("the network has no effect until all nodes have removed the rules of any previous one with {segmentId} %d; not connected: %s", id.Number, nodes)
		case id.Kind == netid.KindMAC:
			out = append(out, lint.Found("the router uses a substitute MAC until all nodes have removed the rules of the previous one with %s; not connected: %s",
				model.MAC(id.MAC), nodes).At("mac")...)
		default:
			field := "external"
			if o.Kind() == model.KindFloatingIP {
				field = "floatingIp"
			}
			out = append(out, lint.Found("%s may lead to its previous holder until all gateways have removed that one's rules; not connected: %s",
				h.Identifier, nodes).At(field)...)
		}
	}
	return out
}

// awaitsSurvey reports whether a new network has an id that a node whose rules are unknown may have.
func awaitsSurvey(db state.Snapshot, n *model.Network) bool {
	survey := db.Survey()
	if survey == nil || n.Created < survey.Created {
		return false
	}
	id, err := strconv.Atoi(n.SegmentID)
	return err == nil && id < netid.FirstAllocatedSegment && (n.Type.IsTunnel() || n.VLAN() != 0)
}
