package switchsync

import (
	"context"
	"fmt"
	"iter"
	"time"

	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// Timeout bounds one exchange with a switch. A switch that does not respond for so long loses its connection.
const Timeout = 30 * time.Second

// Session is a connection to a switch. *openflow.Session implements it.
type Session interface {
	Bundle(ctx context.Context, msgs []openflow.Message) error
	Send(ctx context.Context, m openflow.Message) error
	SendAhead(ctx context.Context, msgs []openflow.Message, next func() (replied bool)) error
	Flows(ctx context.Context, q openflow.FlowQuery) ([]openflow.FlowEntry, error)
	EachFlow(ctx context.Context, q openflow.FlowQuery, f func(rules iter.Seq[*openflow.FlowStats])) error
	Groups(ctx context.Context) ([]openflow.GroupEntry, error)
	Meters(ctx context.Context) ([]openflow.MeterConfig, error)
	Close(reason string)
}

// Conn is a syncer with its session. It may be used only in the syncer's goroutine.
type Conn struct {
	Session Session
	s       *Syncer
	link    link
}

// Target returns what the switch should have.
func (c *Conn) Target() ruleset.Target { return c.s.diff.target }

// Blocked says why nothing is written to the switch, or is empty.
func (c *Conn) Blocked() string { return c.s.blocked }

// Busy reports whether other work waits.
func (c *Conn) Busy() bool { return len(c.s.inbox.signal) > 0 }

// Unwanted returns the rules that are still to be deleted or replaced. Those that this syncer never wanted have no owner.
func (c *Conn) Unwanted() (flows []*ruleset.Flow) {
	for _, r := range c.s.diff.removals {
		flows = append(flows, r.Flow)
	}
	return append(flows, c.s.diff.strays...)
}

// ExpectRemoval says that the caller is about to delete a rule with one of kvnet's cookies.
func (c *Conn) ExpectRemoval(cookie uint64) { c.s.inbox.expectRemoval(cookie, true) }

// SendAll sends messages outside of a bundle, and waits for the switch.
func (c *Conn) SendAll(ctx context.Context, msgs []openflow.Message) error {
	if len(msgs) == 0 {
		return nil
	}
	return c.sendAhead(ctx, msgs, func() bool { return false })
}

func (c *Conn) sendAhead(ctx context.Context, msgs []openflow.Message, next func() (replied bool)) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	defer c.s.room.releaseIfSlow()()
	return c.Session.SendAhead(ctx, msgs, next)
}

func (c *Conn) bundle(ctx context.Context, msgs []openflow.Message) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	defer c.s.room.releaseIfSlow()()
	return c.Session.Bundle(ctx, msgs)
}

// eachFlow applies Timeout to each part of a dump, because a dump that is merely slow would be as slow the next time.
func (c *Conn) eachFlow(ctx context.Context, q openflow.FlowQuery, each func(*openflow.FlowStats)) error {
	ctx, cancel := context.WithTimeout(ctx, 20*Timeout)
	defer cancel()
	stalled := time.AfterFunc(Timeout, cancel)
	err := c.Session.EachFlow(ctx, q, func(rules iter.Seq[*openflow.FlowStats]) {
		for f := range rules {
			each(f)
		}
		stalled.Reset(Timeout)
	})
	if !stalled.Stop() && err != nil {
		err = context.DeadlineExceeded
	}
	if err != nil {
		return fmt.Errorf("read the rules of switch %s: %w", c.Target().Switch, err)
	}
	return nil
}

func (c *Conn) groups(ctx context.Context) ([]openflow.GroupEntry, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	return c.Session.Groups(ctx)
}

func (c *Conn) serveCalls(ctx context.Context) error {
	for call := c.s.inbox.nextCall(); call != nil; call = c.s.inbox.nextCall() {
		err := call.run(ctx, c)
		call.done <- err
		if err != nil {
			return err
		}
		c.s.Wake() // it may have left something to send
	}
	return nil
}
