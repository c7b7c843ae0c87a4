package loadbalancer

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Name is the name of the handler.
const Name = "lb"

// New makes the handler of balancers. A balancer has one owner for its groups and the
// ways to it, one for each member, one for each VM that was a member, and one for each
// floating IP that is bound to its VIP. The rules on workers have owners of their own, which need no gateway.
func New() handlers.Handler {
	return handlers.Handler{Name: Name, Each: []handlers.Each{
		handlers.For(balancer), handlers.ForEach(members, member), handlers.ForEach(knownMembers, formerMember), handlers.For(floatingIP),
		handlers.For(balancerOnWorkers),
		handlers.ForEach(members, memberOnWorkers), handlers.ForEach(knownMembers, formerMemberOnWorkers),
	}}
}

func balancer(db state.View, lb *model.LoadBalancer, give handlers.Give) {
	f := frontOf(db, lb.Name)
	set, missing := flow.Set{}, f.missing
	if len(missing) == 0 {
		set, missing = f.rules(db)
	}
	give.Emit(handlers.OwnerOf(Name, lb.Name), set, missing...)
}

func members(lb *model.LoadBalancer) []netip.Addr { return lb.Members }

func member(db state.View, lb string, ip netip.Addr, give handlers.Give) {
	f := frontOf(db, lb)
	set, missing := flow.Set{}, f.wait()
	if len(missing) == 0 {
		set, missing = f.member(db, ip)
		set.Rules = append(set.Rules, f.present(db, ip)...)
	}
	give.Emit(handlers.OwnerOf(Name, lb, "member", ip.String()), set, missing...)
}

func knownMembers(st *model.LoadBalancerStatus) []netip.Addr { return st.Members }

// formerMember gives a VM that is a member no more the rules of one as long as it runs, because
// its connections go on (row L-20 of docs/deviations.md). It waits for nothing.
func formerMember(db state.View, lb string, ip netip.Addr, give handlers.Give) {
	var set flow.Set
	if f := frontOf(db, lb); len(f.missing) == 0 && f.name != "" && !isMember.Of(db, memberKey{lb, ip}) {
		f.allPorts = manyFormerMembers.Of(db, lb)
		set, _ = f.member(db, ip)
	}
	give(handlers.OwnerOf(Name, lb, "former", ip.String()), set, nil)
}

// manyFormerMembers reports whether rules for each port of each former member would exceed the limit that present members have.
var manyFormerMembers = state.NewFact(func(db state.View, lb string) bool {
	st := db.LoadBalancerStatus(lb)
	return st != nil && len(st.Members)*len(configs.Of(db, lb).served) > model.MaxMemberPortMasks
})

type memberKey struct {
	lb string
	ip netip.Addr
}

var isMember = state.NewFact(func(db state.View, k memberKey) bool {
	lb := db.LoadBalancer(k.lb)
	if lb == nil {
		return false
	}
	_, ok := slices.BinarySearchFunc(lb.Members, k.ip, netip.Addr.Compare)
	return ok
})

func floatingIP(db state.View, fip *model.FloatingIP, give handlers.Give) {
	if !fip.FixedIP.IsValid() {
		return
	}
	for lb := range db.LoadBalancersByVIP(fip.FixedIP) {
		set, missing := floating(db, lb, fip)
		give.Emit(handlers.OwnerOf(Name, lb, "fip", fip.ID), set, missing...)
	}
}
