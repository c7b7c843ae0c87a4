package model

import (
	"net/netip"
	"slices"
)

// ProviderScope takes the place of the namespace in the id of a ProviderNetwork.
const ProviderScope = "kvnet.io"

// BGPNetworks are the external networks whose routes a BGP peer gets, each by its id or as the name of a ProviderNetwork.
type BGPNetworks []string

// IDsOfBGPNetwork returns the ids of the networks that a name in BGPNetworks stands for.
func IDsOfBGPNetwork(name string) []string { return []string{name, ProviderScope + "/" + name} }

// Contains reports whether the network with an id is one of them.
func (names BGPNetworks) Contains(id string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(IDsOfBGPNetwork(name), id) })
}

// BGPPeering is the state of one server's session with a BGP peer. It is never stored.
type BGPPeering struct {
	Server   string
	Peer     netip.Addr
	Networks BGPNetworks
	// Down says why the session is not established. It is empty if it is.
	Down string
}

// State returns "established", or "down" with the cause.
func (p BGPPeering) State() string {
	if p.Down != "" {
		return "down: " + p.Down
	}
	return "established"
}
