package leader

import (
	"time"

	"kvnet/model"
	"kvnet/model/state"
)

// loss is when a node became INCOMPLETE or began to reconnect, plus the Slack, and how many of the graces are over:
// CutGrace, then AnswerGrace, then LostGrace.
type loss struct {
	at     time.Time
	slack  time.Duration
	graces int
}

func (d *Decider) newLoss() loss {
	slack := d.c.Slack()
	return loss{at: time.Now().Add(slack), slack: slack}
}

// extendGraces follows a Slack that grows during the first grace. Overload is recognised only at its second delay,
// and the first may already have cost a connection.
func (d *Decider) extendGraces() {
	slack := d.c.Slack()
	for h, l := range d.lost {
		if l.graces == 0 && slack > l.slack {
			d.lost[h] = loss{at: l.at.Add(slack - l.slack), slack: slack}
		}
	}
}

// end is when the next grace is over; ok is false if none is left.
func (d *Decider) end(l loss) (at time.Time, ok bool) {
	graces := []time.Duration{d.c.CutGrace, d.c.AnswerGrace, d.c.LostGrace}
	if l.graces >= len(graces) {
		return time.Time{}, false
	}
	return l.at.Add(graces[l.graces]), true
}

// noteLost remembers when a node was lost.
func (d *Decider) noteLost(st *model.NodeStatus) {
	if st.State != model.NodeIncomplete || st.Degraded {
		delete(d.lost, st.Hostname)
	} else if _, known := d.lost[st.Hostname]; !known {
		d.lost[st.Hostname] = d.newLoss()
	}
}

// restartGraces gives the other bridges of a lost gateway time to follow the one that has its routers.
// Bridges reconnect one by one, and the probes that kept the routers there end with that one.
func (d *Decider) restartGraces(hostname string) {
	if _, lost := d.lost[hostname]; lost {
		d.lost[hostname] = d.newLoss()
	}
}

// stillLost has the routers of a lost node decided again, because the last of its
// switches may have gone.
func (d *Decider) stillLost(snap state.Snapshot, hostname string) {
	if l, lost := d.lost[hostname]; lost && l.graces == 0 {
		d.markRouters(snap, hostname)
	}
}

// nextLost is the time until the next grace of a lost node is over.
func (d *Decider) nextLost() (wait time.Duration, any bool) {
	for _, l := range d.lost {
		if end, ok := d.end(l); ok && (!any || time.Until(end) < wait) {
			wait, any = time.Until(end), true
		}
	}
	return max(wait, 0), any
}

// forgetLost marks for a new decision the routers of gateways whose grace is over.
func (d *Decider) forgetLost(snap state.Snapshot) {
	d.extendGraces()
	for h, l := range d.lost {
		if end, ok := d.end(l); !ok || time.Until(end) > 0 {
			continue
		}
		l.graces++
		d.lost[h] = l
		d.markRouters(snap, h)
	}
}

func (d *Decider) markRouters(snap state.Snapshot, hostname string) {
	for r := range snap.RoutersByGateway(hostname) {
		d.routers[r] = struct{}{}
	}
}
