package diagnosis

import (
	"fmt"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// gatewayOf returns the elected gateway of a router. Its key is empty if there is none.
func gatewayOf(db state.Snapshot, r *model.Router) model.Ref {
	gateway := model.Ref{Kind: model.KindNode}
	if st := db.RouterStatus(r.Name); st != nil {
		gateway.Key = st.Gateway
	}
	return gateway
}

func idleRoutes(db state.Snapshot, r *model.Router) lint.Findings {
	return lint.FromTexts(decide.LintRoutes(db.View, r))
}

func unroutedPrefixes(db state.Snapshot, r *model.Router) lint.Findings {
	return lint.FromTexts(decide.LintRouteExternal(db.View, r))
}

// unfitGateway warns of a requested gateway that does not get the router.
func unfitGateway(db state.Snapshot, r *model.Router) lint.Findings {
	if r.Gateway == "" {
		return nil
	}
	if why := unfit(db, r); why != "" {
		return lint.Found("{gateway} %s has no effect: %s", model.Shown(r.Gateway), why)
	}
	return nil
}

// macWarnings says that an older router or port has a router's MAC.
func macWarnings(db state.Snapshot, r *model.Router) lint.Findings {
	used := db.RouterMAC(r)
	if used == r.MAC {
		return nil
	}
	holder := db.HolderOfMAC(r.MAC)
	result := fmt.Sprintf("this router works with the MAC %s instead", used)
	if used.IsZero() {
		result = fmt.Sprintf("this router has no effect, because its substitute %s is taken too", r.SubstituteMAC())
	}
	return lint.Found("{mac} %s is in use by the older %s: %s", r.MAC, lint.Name(r, holder), result)
}

// externalAddressWarnings says that an older router or floating IP has a router's external address, or
// that the router takes it from a floating IP.
func externalAddressWarnings(db state.Snapshot, r *model.Router) (out lint.Findings) {
	if conflict := handlers.CheckSNATAddress(db.View, r); conflict != nil {
		return lint.Found("{external.ip} %s is taken, so this router does no SNAT: it needs %s", r.SNATIP(), conflict.Message)
	}
	if r.External == nil || r.IsTeams() { // a team neither chooses the address nor sees the names of others
		return nil
	}
	stored := db.Router(r.Name)
	for f := range db.FloatingIPsByAddress(r.SNATIP()) {
		if stored != nil && stored.SNATIP() == r.SNATIP() && stored.Modified < f.Created {
			continue // the floating IP came later, and has the warning
		}
		if own := db.Router(f.RouterName); own != nil && own.External != nil && own.External.NetworkID == r.External.NetworkID && !f.SharesWith(r) {
			out.Add("{external.ip} %s is also the address of %s of %s, which therefore has no effect",
				r.SNATIP(), lint.Name(r, f), lint.Name(r, own))
		}
	}
	return out
}

// unfit says why the node that is written into a router can't be its gateway; empty if it can.
func unfit(db state.Snapshot, r *model.Router) string {
	n := db.Node(r.Gateway)
	if n == nil {
		return "there is no such node"
	}
	if n.RunsVMs() && !n.IsGateway() {
		return "the node is a WORKER without enableGateway"
	}
	if !n.IsGateway() {
		return fmt.Sprintf("the node is of type %s", n.Type)
	}
	if !db.NodeStatus(r.Gateway).Operable() {
		return fmt.Sprintf("the node is %s", db.NodeState(r.Gateway))
	}
	if n.Drained {
		return "the node is drained"
	}
	if st := db.RouterStatus(r.Name); n.Cordoned && st != nil && st.Gateway != r.Gateway {
		return "the node is cordoned"
	}
	if faults := decide.GatewayFaults(db, r, n); len(faults) > 0 && decide.HasFitGateway(db, r, r.Gateway) {
		return faults[0].Message
	}
	return ""
}
