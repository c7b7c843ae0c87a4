package team

import (
	"slices"

	"kvnet/model/state"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/warning"
)

// DNSServerWarning is for an object of a namespace whose address is a DNS server of somebody else's network. Otherwise it is empty.
func DNSServerWarning(db state.View, namespace string, c Claim) warning.List {
	n := db.Network(c.Network)
	if n == nil || n.Origin.Namespace == namespace || !slices.Contains(n.DNSes, c.Address) {
		return nil
	}
	return warning.List{warning.New(diagnosis.AddressOfDNSServer,
		"its address %s is a DNS server of network %s: unless it is that server, request another address", c.Address, n.ID)}
}
