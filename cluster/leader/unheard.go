package leader

import (
	"time"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// hear takes in what gateways say on the wire. It returns a channel that is closed when
// there is news.
func (d *Decider) hear() (changed <-chan struct{}) {
	if d.c.Answers == nil {
		return nil
	}
	d.answers, changed = d.c.Answers()
	return changed
}

// newAnswers marks for a new decision the gateways that are named in the former or the
// present answers, and their routers.
func (d *Decider) newAnswers(snap state.Snapshot, before map[string]map[string]decide.Answer) {
	for _, answers := range []map[string]map[string]decide.Answer{before, d.answers} {
		for gateway := range answers {
			d.nodes[gateway] = struct{}{}
			d.markRouters(snap, gateway)
		}
	}
}

// late reports whether the time is over that the bridges of n have to connect to a new
// leader. One of a gateway that serves on the wire never does.
func (d *Decider) late(snap state.Snapshot, n *model.Node) bool {
	for _, a := range d.answers[n.Hostname] {
		if a == decide.Serves {
			return false
		}
	}
	since := time.Since(d.began)
	return since >= d.c.PartGrace || since >= d.c.Grace && !decide.AnyConnected(snap, n, true)
}

// starting reports whether switches may still be on their way to this leader.
func (d *Decider) starting() bool { return time.Since(d.began) < d.c.Grace }

// gateways are those that routers may be on.
func (d *Decider) gateways(snap state.Snapshot) decide.Gateways {
	d.extendGraces()
	out := decide.Gateways{Unheard: map[string]decide.Unheard{}, Carriers: d.settledCarriers(), Starting: d.starting()}
	for n := range snap.Gateways() {
		if n.Drained {
			out.Drained = append(out.Drained, n.Hostname)
		} else if d.restarts.gateways[n.Hostname] {
			out.Restarting = append(out.Restarting, n.Hostname)
		}
		h, complete := n.Hostname, snap.NodeStatus(n.Hostname).Operable()
		l, lost := d.lost[h]
		heard, late := decide.Heard(snap, n), d.late(snap, n)
		switch {
		case heard && complete:
			out.Able = append(out.Able, h)
			if snap.Switch(n.GatewayDPID()).Foreign {
				out.Foreign = append(out.Foreign, h)
			}
		case !heard && (complete || lost):
			out.Unheard[h] = decide.Unheard{
				Answers: d.answers[h], Complete: complete,
				Awaited: d.c.Answers != nil && (!lost || time.Since(l.at) < d.c.AnswerGrace),
				Coming:  snap.Switch(n.GatewayDPID()) == nil && !late,
			}
		}
		if lost && time.Since(l.at) < d.c.CutGrace && decide.AnyConnected(snap, n, late) {
			out.Cut = append(out.Cut, h)
		}
		if lost && time.Since(l.at) < d.c.LostGrace {
			out.Lost = append(out.Lost, h)
		}
	}
	return out
}
