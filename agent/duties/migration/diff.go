package migration

import (
	"iter"

	"golang.org/x/sys/unix"

	"kvnet/agent/host/conntrack"
)

// Timeouts, in seconds.
const (
	// unacknowledgedTimeout is the kernel's default for an established connection with data in flight.
	unacknowledgedTimeout = 300
	// maxPreviousAge is how long a snapshot helps to tell closed connections from expired ones.
	maxPreviousAge = 30
	// timeoutSlack spares an update where the timeouts differ only by a snapshot's time in transit.
	timeoutSlack = 5
)

type operation int

const (
	keep operation = iota
	create
	replace
	update
	setMark
	remove
)

// comparison has the inputs for applying one snapshot.
type comparison struct {
	scope   scope
	current snapshot
	// previous is empty unless a TCP connection that only it has must have been closed.
	previous snapshot
	// local has the target's entries of the port.
	local map[conntrack.Tuple]conntrack.Status
	// clients is empty, except in the network's zone.
	clients localClients
	// establishedTimeout is the target's for idle TCP.
	establishedTimeout uint32
}

// diff yields the writes that bring the target up to date. They are safe before and after the handover. It consumes c.local.
func (c comparison) diff() iter.Seq2[operation, conntrack.Record] {
	return func(yield func(operation, conntrack.Record) bool) {
		for r := range c.current.records(c.scope.role) {
			if c.lacksMark(r) && !yield(setMark, r) {
				return
			}
			if !c.accepts(r) {
				continue
			}
			op, wanted := c.change(r)
			delete(c.local, r.Tuple)
			if op == replace {
				delete(c.local, r.Reversed())
			}
			if op != keep && !yield(op, wanted) {
				return
			}
		}
		for r := range c.previous.records(c.scope.role) {
			_, remains := c.local[r.Tuple]
			wasClosed := r.Protocol == unix.IPPROTO_TCP && r.Timeout > maxPreviousAge
			if remains && wasClosed && c.accepts(r) && !yield(remove, r) {
				return
			}
		}
	}
}

func (c comparison) accepts(r conntrack.Record) bool {
	return c.scope.accepts(r) || c.clients.haveOpened(r)
}

// lacksMark reports whether the port has opened a connection that the target knows without the port's mark, because its
// server is there. The port gets no replies without it. A mark admits nothing to any other port, so the server may be settled.
func (c comparison) lacksMark(r conntrack.Record) bool {
	have, same := c.local[r.Tuple]
	client, _ := r.Addresses()
	isClient := c.scope.role == networkZone && c.scope.addresses.Contains(client) && !c.scope.settled.Contains(client)
	return isClient && same && have.Mark == 0 && r.Mark != 0
}

func (c comparison) change(r conntrack.Record) (operation, conntrack.Record) {
	wanted := c.adapted(r)
	have, same := c.local[r.Tuple]
	if !same {
		if _, reversed := c.local[r.Reversed()]; !reversed {
			return create, wanted
		}
	}
	switch {
	case !provesDirection(r):
		return keep, wanted
	case !same || r.Expected && !have.Expected || r.HasHelper && !have.HasHelper:
		return replace, wanted
	case isHandshake(r) || r.Protocol == unix.IPPROTO_TCP && !r.Replied: // the target may have seen more
		return keep, wanted
	}
	wanted.Replied = r.Replied || have.Replied
	wanted.Assured = r.Assured || have.Assured
	wanted.Expected = have.Expected
	if r.Protocol != unix.IPPROTO_TCP {
		wanted.Timeout = max(wanted.Timeout, have.Timeout)
	}
	sameStatus := have.State == wanted.State && have.Replied == wanted.Replied && have.Assured == wanted.Assured
	if sameStatus && !have.TracksAcks && have.Timeout+timeoutSlack >= wanted.Timeout {
		return keep, wanted
	}
	return update, wanted
}

// adapted allows for the packets around the handover, which neither node may see.
func (c comparison) adapted(r conntrack.Record) conntrack.Record {
	r.Timeout = min(r.Timeout, c.establishedTimeout)
	switch {
	case r.Protocol != unix.IPPROTO_TCP:
	case isHandshake(r):
		r.State = conntrack.TCPEstablished
	case r.State == conntrack.TCPEstablished && r.Replied && r.Timeout <= unacknowledgedTimeout:
		r.Timeout = c.establishedTimeout
	}
	return r
}

// provesDirection reports whether the source has seen the VM send. After the handover it still gets the VM's packets, and
// takes replies for requests.
func provesDirection(r conntrack.Record) bool { return r.Replied || r.Mark != 0 }

func isHandshake(r conntrack.Record) bool {
	switch r.Protocol {
	case unix.IPPROTO_TCP:
		return r.State < conntrack.TCPEstablished || r.State == conntrack.TCPSimultaneousOpen
	case unix.IPPROTO_SCTP:
		return r.State < conntrack.SCTPEstablished
	}
	return false
}
