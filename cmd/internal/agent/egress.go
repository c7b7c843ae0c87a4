package agent

import (
	"cmp"
	"reflect"
	"slices"

	"kvnet/cmd/internal/agent/protocol"
	"kvnet/cmd/internal/agent/uplink"
	"kvnet/internal/agent/filter"
	"kvnet/model"
)

// maintainEgress keeps the bridge through which routers leave with the host's address. Its firewall comes first and goes last.
func (a *agent) maintainEgress(s *protocol.Settings) error {
	if !a.c.NodeEgress || !slices.Contains(s.Uplinks, model.NodeEgress) {
		a.egress = nil
		removed, err := uplink.RemoveEgress()
		if removed {
			a.log.Info("node egress removed")
			_, err = filter.RemoveEgress()
		}
		return err
	}
	want := cmp.Or(s.Egress, &filter.Egress{})
	if !reflect.DeepEqual(want, a.egress) || !filter.HasEgress() {
		if err := filter.ApplyEgress(*want); err != nil {
			return err
		}
		a.egress = want
		a.log.Info("node egress installed", "address", want.Address, "blocked", len(want.Blocked))
	}
	return uplink.PrepareEgress(want.Address)
}
