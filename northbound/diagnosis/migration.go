package diagnosis

import (
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

func connectionsNotCopied(db state.Snapshot, p *model.Port) lint.Findings {
	f, _ := db.Get(model.KindCopyFailure, p.Key()).(*model.CopyFailure)
	if f == nil || f.PortCreated != p.Created {
		return nil
	}
	return lint.Found("not all connections were copied when the VM migrated to node %s, because %s: reopen those that hang", f.Target, f.Cause)
}
