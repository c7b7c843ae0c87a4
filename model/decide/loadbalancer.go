package decide

import (
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// LoadBalancer decides about a balancer: its group id, once for its life, and whose connections
// it knows. It returns nil if no id is free.
func LoadBalancer(db state.Snapshot, l *model.LoadBalancer, groups Numbers) *model.LoadBalancerStatus {
	st := model.LoadBalancerStatus{Name: l.Name, Life: l.Created, RankedByAge: true}
	if old := db.LoadBalancerStatus(l.Name); old != nil {
		st = *old
	} else if id, ok := groups.Next(); ok {
		st.GroupID = id
	} else {
		return nil
	}
	st.HasPreserved = st.HasPreserved || l.PreserveClientAddress
	l = db.WithAllMembers(l)
	st.Members = knownMembers(db, l, st.Members)
	return Checked(l, &st, nil)
}

// Checked is the status of a balancer with the states that members have by now. What is not known of a
// present member stays as it was.
func Checked(l *model.LoadBalancer, st *model.LoadBalancerStatus, states map[netip.Addr]model.MemberHealth) *model.LoadBalancerStatus {
	out := *st
	out.Health = nil
	if l.HealthCheck == nil {
		return &out
	}
	for _, ip := range l.Members {
		h, ok := states[ip]
		if !ok || h.Instance != l.Instances[ip] {
			h = st.HealthOf(ip).For(l.Instances[ip])
		}
		out.Health = append(out.Health, h)
	}
	return &out
}

// knownMembers are the members of a balancer with those that were members and whose VM is
// still there, as far as one group holds them.
func knownMembers(db state.Snapshot, l *model.LoadBalancer, before []netip.Addr) []netip.Addr {
	all := slices.Clone(l.Members)
	var count [len(model.Families)]int
	for _, ip := range all {
		count[model.FamilyOf(ip)]++
	}
	for _, ip := range before {
		f := model.FamilyOf(ip)
		_, still := slices.BinarySearchFunc(l.Members, ip, netip.Addr.Compare)
		if !still && count[f] < model.MaxMembers && (f == model.IPv4 || l.VIP6.IsValid()) && db.In(f).PortByAddress(l.NetworkID, ip) != nil {
			all = append(all, ip)
			count[f]++
		}
	}
	if len(all) == 0 {
		return nil // as it is read back
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return all
}
