package openflow

import (
	"fmt"
	"time"

	"kvnet/internal/pause"
	"kvnet/southbound/openflow/wire"
)

// watch asks a silent switch for a sign of life. It finds a switch that gives none,
// or that doesn't answer a role request. It belongs to the writer.
type watch struct {
	s        *Session
	attended bool          // silence has to be noticed early
	urgent   bool          // so has the loss of its host
	interval time.Duration // between two checks, if urgent
	echo     time.Time     // when a sign of life was asked for; zero: it isn't
	last     time.Time     // the last check
	awake    time.Time     // the beginning of the silence, without this server's stalls
	busy     time.Time     // the last check that found the reader handling a message
	kept     time.Time     // the last keepalive
	cutOff   bool          // only because its host acknowledges nothing
	ack      ackTimer
}

// pause is the time until the next check.
func (w *watch) pause() time.Duration {
	c := w.s.cfg
	d := min(c.EchoInterval, c.EchoTimeout, c.HandshakeTimeout) / 4
	if w.attended {
		d = min(d, c.SilentAfter/8)
	}
	if w.urgent {
		return min(d, w.interval) // not aligned: the switch has the whole pause for its reply
	}
	return pause.Aligned(d)
}

// quiet is how long the switch may be silent before it is asked for a sign of life.
func (w *watch) quiet() time.Duration {
	if w.urgent {
		return 0
	}
	if w.attended {
		return min(w.s.cfg.EchoInterval, w.s.cfg.SilentAfter/4)
	}
	return w.s.cfg.EchoInterval
}

// roleOverdue reports whether a role request has timed out. Its response may wait unread while the reader is busy,
// so that restarts the timeout.
func (w *watch) roleOverdue(now time.Time) bool {
	if w.s.listening.Load() == 0 {
		w.busy = now
	}
	requested := w.s.roles.waitingSince()
	return !requested.IsZero() && min(now.Sub(requested), now.Sub(w.busy)) > w.s.cfg.HandshakeTimeout
}

// check returns what is to be written now, which may be nothing.
func (w *watch) check(now time.Time) ([]byte, error) {
	if w.roleOverdue(now) {
		return nil, fmt.Errorf("the switch didn't answer a role request for %s", w.s.cfg.HandshakeTimeout)
	}
	read := w.s.silentSince(now)
	if w.s.ready() {
		w.attended = w.s.cfg.Attend(w.s.dpid)
		if w.interval = 0; w.attended && w.s.cfg.UrgentInterval != nil {
			w.interval = w.s.cfg.UrgentInterval(w.s.dpid)
		}
		w.urgent = w.interval > 0
		w.tell(now, read)
	}
	// A switch is given up as long after its last sign of life as any other.
	limit := w.s.cfg.EchoInterval - w.quiet() + w.s.cfg.EchoTimeout
	if !read.Before(w.echo) {
		w.echo = time.Time{}
	}
	switch {
	case !w.echo.IsZero() && now.Sub(w.echo) > limit:
		return nil, fmt.Errorf("the switch has not responded for %s", now.Sub(read).Round(time.Millisecond))
	case w.echo.IsZero() && now.Sub(read) > w.quiet():
		w.echo = now
		if w.attended {
			w.ack.start(w.s.conn, now)
		}
		return newMessage(wire.TypeEchoRequest, w.s.calls.newXID(), nil), nil
	case w.busy.Equal(now) && now.Sub(w.kept) > w.s.cfg.EchoInterval/2:
		// A busy reader answers no inactivity probe, so the switch would disconnect. Any message counts as a response.
		w.kept = now
		return newMessage(wire.TypeEchoRequest, w.s.calls.newXID(), nil), nil
	}
	return nil, nil
}

// tell has Observer know when the switch falls silent and when it speaks again. If
// this server itself was stopped meanwhile, that is no silence of the switch.
func (w *watch) tell(now, read time.Time) {
	since := read
	if w.awake.After(since) {
		since = w.awake
	}
	switch gap := now.Sub(w.last); {
	case gap > w.s.cfg.SilentAfter/2:
		since = now
	case gap > w.s.cfg.SilentAfter/4: // shorter stalls must not add up either
		since = since.Add(min(gap, now.Sub(since)))
	}
	w.awake = since
	w.last = now
	silent := w.attended && now.Sub(since) >= w.s.cfg.SilentAfter
	// The kernel of a host acknowledges an echo request even while Open vSwitch is busy or
	// stopped. So this finds a host that is cut off, and takes no stalled process for one.
	// Linux may delay that by up to 0.2 s, so a late acknowledgement ends the suspicion.
	waiting := w.attended && read.Before(w.echo)
	silent = silent || waiting && w.s.silent.Load() && !w.cutOff
	w.cutOff = !silent && waiting && (w.urgent || w.cutOff) && w.ack.expired(w.s.conn, now)
	if silent = silent || w.cutOff; silent == w.s.silent.Load() {
		return
	}
	w.s.silent.Store(silent)
	if silent {
		w.s.log.Warn("switch is unresponsive", "for", now.Sub(read).Round(time.Millisecond))
	} else {
		w.s.log.Info("switch is responsive again")
	}
	pause.Wake(w.s.reports.silence)
}
