package team

import (
	"slices"

	"kvnet/model"
	"kvnet/northbound/internal/defaults"
	"kvnet/northbound/internal/lint"
)

// warnOfClosedPorts says if the security groups of a member admit nobody to a target port. The health check does
// not show that, because groups admit it.
func (t Translator) warnOfClosedPorts(r *Result, lb *model.LoadBalancer, members []*model.Port, f model.Family) {
	if policy := t.DB.Policy(); policy != nil && !policy.Enforced() {
		return
	}
	blocked := lint.BlockedTargets(lb, t.DB.SecurityGroup)
	for _, p := range members {
		if !r.Internal && slices.Contains(p.SecurityGroups, defaults.IngressGroupID(lb.NetworkID)) {
			if f == model.IPv4 || r.IPv6Only { // once is enough
				r.warn("VM %s accepts connections only from its own network: a SecurityGroup must allow the target ports", p.VMName)
			}
			return
		}
		if target := blocked(p, f); target != "" {
			hint := ""
			if f == model.IPv6 {
				hint = ", over IPv6: add IPv6 to a group's ipFamilies"
			}
			r.warn("no SecurityGroup of VM %s allows the target port, %s%s", p.VMName, target, hint)
			return
		}
	}
}
