package api

// Defaults are the values of files that depend on the cluster.
type Defaults struct {
	// The MTU of a tunnel network if the nodes have 1500. It follows the tunnels' address family and encryption.
	TunnelMTU int32 `json:"tunnelMtu" validate:"required" example:"1450" format:"int32"`
} // @name Defaults
