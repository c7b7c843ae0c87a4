package effect

import (
	"cmp"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// Uncontrolled says why the leader's rules don't reach a switch; empty: they do. A nil switch has
// never been connected.
func Uncontrolled(sw *model.Switch) string {
	switch {
	case sw == nil || !sw.Connected:
		return "the switch is not connected"
	case sw.Silent:
		return "the switch is silent"
	case sw.Foreign || sw.Role != model.RoleMaster:
		return cmp.Or(sw.LastError, "the switch has another master")
	}
	return ""
}

// Learned reports whether a switch writes rules into a table by itself.
func Learned(table uint8) bool {
	return table == flow.TableGwAffinity || table == flow.TableGwLearned || table == flow.TableLearned || table == flow.TableMigrated || table == flow.TableDrops
}
