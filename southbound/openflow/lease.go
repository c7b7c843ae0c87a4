package openflow

import (
	"context"
	"sync"
	"time"

	"kvnet/southbound/flow"
)

// leases renews the leases of one connection. A flow-mod makes the switch revalidate all cached flows, which is too
// dear for every renewal. A learn action in a packet-out does not, so it serves only while the rule is known to exist.
type leases struct {
	mu      sync.Mutex
	renewed map[uint64]time.Time // by cookie
}

// hold sends the message that adds or renews a lease.
func (k *leases) hold(l flow.Lease, send func(Message) error) error {
	m, err := k.message(l)
	if err == nil {
		err = send(m)
	}
	if err != nil {
		k.removed(l.Cookie())
	}
	return err
}

func (k *leases) message(l flow.Lease) (Message, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	// A server that was not master for a while has missed the report of the rule's end.
	exists := time.Since(k.renewed[l.Cookie()]) < time.Duration(l.Timeout)*time.Second
	if k.renewed == nil {
		k.renewed = map[uint64]time.Time{}
	}
	k.renewed[l.Cookie()] = time.Now()
	if exists {
		const ethernetHeader = 14
		return packetOut(flow.Controller.Number, l.AppendRenewal(nil), make([]byte, ethernetHeader))
	}
	return addTemporary(flow.TemporaryRule{Rule: l.Rule(), Timeout: l.Timeout}, flowSendRemoved)
}

// AddTemporary adds a rule that expires.
func AddTemporary(r flow.TemporaryRule) (Message, error) { return addTemporary(r, 0) }

func addTemporary(r flow.TemporaryRule, flags uint16) (Message, error) {
	e, err := EncodeRule(r.Rule)
	return Message{appendFlowMod(nil, flowMod{
		command: flowAdd, table: e.Table, priority: e.Priority, cookie: r.Cookie(), hardTimeout: r.Timeout,
		flags: flags, match: e.Match, instructions: e.Instructions,
	})}, err
}

func (k *leases) removed(cookie uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.renewed, cookie)
}

// Hold adds or renews a lease. Like Send, it does not wait.
func (s *Session) Hold(ctx context.Context, l flow.Lease) error {
	return s.leases.hold(l, func(m Message) error { return s.Send(ctx, m) })
}
