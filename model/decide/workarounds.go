package decide

import (
	"kvnet/model"
	"kvnet/model/ovsbugs"
	"kvnet/model/state"
)

// Workarounds decides how a node avoids the known bugs of its datapath. While its datapath or version is unknown, the stored ones stay.
func Workarounds(db state.Snapshot, n *model.Node, stored model.Workarounds) model.Workarounds {
	host, sw := db.Host(n.Hostname), db.Switch(n.IntegrationDPID())
	if host == nil || host.Datapath == "" || sw == nil {
		return stored
	}
	return model.Workarounds{
		DropFragments: ovsbugs.LeakedFragments(sw.Version, host.Datapath),
		NoFTPHelper:   ovsbugs.VulnerableFTPHelper(sw.Version, host.Datapath),
	}
}
