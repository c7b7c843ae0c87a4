package reconcile

import (
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// noteUplinks records the uplinks that have changed with the planner's last update.
func (e *Engine) noteUplinks(snap state.Snapshot, changes []model.Change) {
	for _, c := range e.uplinks.Update(snap, changes) {
		if _, waits := e.changedUplinks[c]; !waits {
			e.changedUplinks[c] = e.planner.Taken().Update
		}
	}
}

// announceUplinks tells the switches of the changed uplinks up to an update. They get the news with the rules of that update,
// because the edit of a node may also have changed what is announced there.
func (e *Engine) announceUplinks(published uint64) {
	for c, update := range e.changedUplinks {
		if update > published {
			continue
		}
		delete(e.changedUplinks, c)
		if t := e.existing(c.Switch); t != nil {
			t.Submit(t.Version(), false, func() { t.responders.UplinkChanged(c.Port) })
		}
	}
}

func (c Config) runsAt(port model.MAC, bridge model.DPID) bool {
	return decide.RunsAt(c.DB.Snapshot(), port, bridge)
}
