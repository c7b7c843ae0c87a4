// Package switching computes the Ethernet behaviour of the bridges that VMs attach to: which port and
// segment a frame is from, and which ports and uplinks get it.
package switching

import "kvnet/handlers"

const name = "switching"

// New makes the handler. It has an owner for each port, for each worker, and for each tunnel network on it.
func New() handlers.Handler {
	return handlers.Handler{Name: name, Each: []handlers.Each{handlers.For(port), handlers.For(node)}}
}
