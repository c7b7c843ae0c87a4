package desired

import (
	"kvnet/model"
	"kvnet/model/state"
)

// ProbeHandler names the handler whose rules send replies to a gateway's ARP probes to the
// controller. The engine subscribes to it to detect address conflicts.
const ProbeHandler = "liveness"

// ExternalMAC returns a gateway's MAC on external networks, which is also the source of its
// ARP probes. It is model.FirstExternalMAC until the leader has assigned one.
func ExternalMAC(db state.View, gateway string) model.MAC {
	if st := db.NodeStatus(gateway); st != nil && !st.ExternalMAC.IsZero() {
		return st.ExternalMAC
	}
	return model.FirstExternalMAC
}
