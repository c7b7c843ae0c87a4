package explain

import (
	"fmt"

	"kvnet/model"
	"kvnet/model/decide"
)

// egressRouter returns the router that forwards a VM's request to its own host, or nil.
func (f *fabric) egressRouter(x exchange) *model.Router {
	if len(x) < 2 || x[0].sender.port == nil || x[1].sender.port != nil {
		return nil
	}
	for r := range f.DB.RoutersByInternal(x[0].sender.port.NetworkID) {
		if r.External != nil && r.SNATIP() == x[0].path.Packet.Src && f.DB.Network(r.External.NetworkID).IsNodeEgress() {
			return r
		}
	}
	return nil
}

// noWayOut explains that a request ends at a host that does not forward the node egress. It returns "" otherwise.
func (f *fabric) noWayOut(x exchange) string {
	if f.egressRouter(x) == nil {
		return ""
	}
	node := x[0].path.Last().Bridge.Node
	fault := decide.EgressFault(f.DB.View, node)
	if fault.IsZero() {
		return ""
	}
	return fmt.Sprintf("but has no way out of %s: %s", node, fault.Cause)
}
