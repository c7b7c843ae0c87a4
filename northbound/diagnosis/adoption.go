package diagnosis

import (
	"fmt"
	"slices"

	"kvnet/handlers"
	"kvnet/model/state"
)

// OfAdoption says what may surprise when kvnet's rules take the place of ONOS's.
func OfAdoption(db state.Snapshot) (out []string) {
	for d, b := range handlers.Bridges(db.View) {
		if why := Uncontrolled(db.Switch(d)); why != "" {
			out = append(out, fmt.Sprintf("%s is left out: %s", b, why))
		}
	}
	slices.Sort(out)
	var closed []string
	for p := range db.Ports() {
		if db.Policy().Enforced() && len(p.SecurityGroups) == 0 {
			closed = append(closed, p.QualifiedVMName())
		}
	}
	if len(closed) > 0 {
		out = append(out, fmt.Sprintf("with kvnet's rules a port without a security group has no traffic; there are %d, such as that of VM %s. "+
			"If security groups are off in ONOS, start kvnet with --security-groups=false", len(closed), closed[0]))
	}
	return out
}
