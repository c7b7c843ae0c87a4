package server

import "net/netip"

// phase says which controllers the bridges of a host get.
type phase int

const (
	withoutAgent phase = iota
	// movingToAgent has both sets of controllers until every bridge has connected over TLS.
	// Replacing them at once would disconnect the node, and move a gateway's routers.
	movingToAgent
	withAgent
)

// transport says how the node at an address is connected.
type transport struct {
	node  string
	phase phase
}

func (c *controllers) setTransport(host netip.Addr, t transport) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old, known := c.transports[host]
	c.transports[host] = t
	// A host gets no controllers before its first connection.
	if known && old.phase != t.phase {
		c.notify()
	}
}

// movingHosts returns the nodes in phase movingToAgent by their addresses.
func (c *controllers) movingHosts() map[netip.Addr]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	moving := map[netip.Addr]string{}
	for host, t := range c.transports {
		if t.phase == movingToAgent {
			moving[host] = t.node
		}
	}
	return moving
}

// finishMove takes the former controllers from a host in phase movingToAgent.
func (c *controllers) finishMove(host netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.transports[host]; t.phase == movingToAgent {
		c.transports[host] = transport{t.node, withAgent}
		c.notify()
	}
}
