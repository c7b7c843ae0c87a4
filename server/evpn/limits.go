package evpn

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"

	"kvnet/model"
	"kvnet/northbound/api"
)

// usage counts learned routes. The zero value has none.
type usage struct {
	byTable map[model.EVPNTable]int
	total   int
}

// add counts a route, which may be nil, if it is a learned one.
func (u *usage) add(r *model.EVPNRoute, count int) {
	if !r.IsRemote() {
		return
	}
	if u.byTable == nil {
		u.byTable = map[model.EVPNTable]int{}
	}
	table := r.To.Table()
	u.total += count
	if u.byTable[table] += count; u.byTable[table] == 0 {
		delete(u.byTable, table)
	}
}

// room returns how many more routes a table can take besides some that are being added. VTEPs do not count towards the
// cluster's limit: without its VTEP a host passes nothing, whereas it is reached by flooding without its MAC.
func (u *usage) room(t model.EVPNTable, added *usage) int {
	room := t.Limit() - u.byTable[t] - added.byTable[t]
	if t.Type == model.RouteToVTEP {
		return room
	}
	return min(room, model.MaxEVPNRoutes-u.total-added.total)
}

// ignoredRoutes has the destinations whose routes are ignored. The zero value has none.
type ignoredRoutes struct {
	mu      sync.Mutex
	reasons map[model.EVPNDestination]reason
	groups  map[ignoredGroup]map[model.EVPNDestination]bool
}

type ignoredGroup struct {
	model.EVPNTable
	reason
}

// set replaces the reason of a destination. The zero reason removes it.
func (g *ignoredRoutes) set(to model.EVPNDestination, why reason) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if former, ok := g.reasons[to]; ok {
		group := ignoredGroup{to.Table(), former}
		delete(g.reasons, to)
		if delete(g.groups[group], to); len(g.groups[group]) == 0 {
			delete(g.groups, group)
		}
	}
	if why == (reason{}) {
		return
	}
	if g.reasons == nil {
		g.reasons, g.groups = map[model.EVPNDestination]reason{}, map[ignoredGroup]map[model.EVPNDestination]bool{}
	}
	group := ignoredGroup{to.Table(), why}
	if g.groups[group] == nil {
		g.groups[group] = map[model.EVPNDestination]bool{}
	}
	g.reasons[to], g.groups[group][to] = why, true
}

// surplus returns as many of the destinations that found their table full as each table has room for now.
func (g *ignoredRoutes) surplus(room func(model.EVPNTable) int) (out []model.EVPNDestination) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for group, destinations := range g.groups {
		if group.reason != tableFull {
			continue
		}
		left := room(group.EVPNTable)
		for to := range destinations {
			if left--; left < 0 {
				break
			}
			out = append(out, to)
		}
	}
	return out
}

// Findings reports the routes that are ignored, by VNI and reason.
func (l *Learner) Findings() (out []api.Finding) {
	g := &l.ignored
	g.mu.Lock()
	defer g.mu.Unlock()
	for group, destinations := range g.groups {
		example := slices.MinFunc(slices.Collect(maps.Keys(destinations)), func(a, b model.EVPNDestination) int { return cmp.Compare(a.Value(), b.Value()) })
		var others string
		if len(destinations) > 1 {
			others = fmt.Sprintf(", like %d more,", len(destinations)-1)
		}
		out = append(out, api.Finding{
			Severity: api.SeverityWarning, Check: "evpn", Subject: fmt.Sprint("VNI ", group.VNI), Cure: group.remedy,
			Found: fmt.Sprintf("the route to %s %s%s is ignored, because %s", group.Type, example.Value(), others, group.cause),
		})
	}
	slices.SortFunc(out, func(a, b api.Finding) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Found, b.Found))
	})
	return out
}
