package holddown

import (
	"slices"
	"strings"
	"time"

	"kvnet/model"
	"kvnet/model/netid"
	"kvnet/model/state"
)

const (
	// absentAfter spares the store a record for each switch that merely reconnects.
	absentAfter = 3 * time.Second
	// maxAbsenceSize bounds the list in a record, in bytes. Without a list, a node may have all that is older than its loss.
	maxAbsenceSize = 128 << 10
	// returnTimeout bounds how long a switch that is back waits for the deletion of its node's record.
	// A store that cannot write must not leave a restarted switch without rules.
	returnTimeout = 5 * time.Second
)

func absenceOf(db state.Snapshot, n *model.Node) *model.HoldDown {
	key := (&model.HoldDown{Identifier: model.HoldDownAbsence, Holder: n.Hostname}).Key()
	absence, _ := db.Get(model.KindHoldDown, key).(*model.HoldDown)
	return absence
}

// isOutdated reports whether a node may have got rules that its record lacks.
func (p *poll) isOutdated(absence *model.HoldDown) bool {
	n := p.now.Node(absence.Holder)
	if survey := p.now.Survey(); n == nil || n.Created > absence.Modified || survey != nil && survey.Modified > absence.Modified {
		return true
	}
	return slices.ContainsFunc(coreBridges(n), func(d model.DPID) bool { return p.reachable(d) || p.switches.LostAt(d) > absence.Life })
}

func (p *poll) outdatedAbsences() []*model.HoldDown {
	return slices.DeleteFunc(p.now.Absences(), func(h *model.HoldDown) bool { return !p.isOutdated(h) })
}

func (p *poll) neverCameUp(n *model.Node) bool {
	return p.now.NodeState(n.Hostname) == model.NodeInit && n.InitRequest == 0
}

// unreadMayHave is mayHave for a node that this leader has not read.
func (p *poll) unreadMayHave(n *model.Node, w *wait) bool {
	absence := absenceOf(p.now, n)
	switch {
	case w.networkZone && !n.RunsVMs():
		return false
	case absence == nil || p.isOutdated(absence):
		return w.unknownHolder || !p.neverCameUp(n) && w.life <= p.ledFrom
	case w.isSurvey():
		return !absence.Listed
	case w.networkZone:
		return w.life <= absence.Life
	}
	return slices.ContainsFunc(w.ids, func(id netid.ID) bool { return absence.MayHave(id.String(), w.life) })
}

// newAbsence returns the record of at most one node, because listing its identifiers delays the hold-downs.
func (p *poll) newAbsence() (records []*model.HoldDown) {
	since := map[string]time.Time{}
	for n := range p.now.Nodes() {
		if !n.HasRole() || slices.ContainsFunc(coreBridges(n), p.reachable) || p.neverCameUp(n) || absenceOf(p.now, n) != nil {
			continue
		}
		began, ok := p.absentSince[n.Hostname]
		if !ok {
			began = time.Now()
		}
		since[n.Hostname] = began
		if records == nil && time.Since(began) >= absentAfter {
			records = append(records, p.describeAbsence(n))
		}
	}
	p.absentSince = since
	return records
}

func (p *poll) describeAbsence(n *model.Node) *model.HoldDown {
	absence := &model.HoldDown{Identifier: model.HoldDownAbsence, Holder: n.Hostname, Life: p.ledFrom}
	for _, d := range coreBridges(n) {
		absence.Life = max(absence.Life, p.switches.LostAt(d))
	}
	var ids []string
	for _, d := range coreBridges(n) {
		if c := p.contentsOf(d); c == nil || !c.Known || c.Connected || p.now.Survey() != nil && p.hasUnexplainedRules(d) {
			return absence
		}
		for id := range p.footprintOf(d) {
			if id.Kind != netid.KindMAC || !p.isPortMAC(id.MAC) {
				ids = append(ids, id.String())
			}
		}
	}
	slices.Sort(ids)
	if list := strings.Join(slices.Compact(ids), ","); len(list) <= maxAbsenceSize {
		absence.Listed = true
		absence.Identifiers = list
	}
	return absence
}

// isPortMAC reports whether a MAC is of no router. Those are most, and are never held down.
func (p *poll) isPortMAC(mac model.MAC) bool {
	_, ok := p.now.HolderOfMAC(mac).(*model.Port)
	return ok && !p.now.MACHeldDown(mac, "")
}
