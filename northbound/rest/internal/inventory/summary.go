// Package inventory searches the stored objects and arranges them as graphs, for the status page.
// A search returns one page and a graph has a bounded size, however much is stored.
package inventory

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/internal/spelling"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/check"
	"kvnet/northbound/diagnosis/distribution"
)

// entry is an object with what lists of objects are sorted by.
type entry struct {
	object           model.Object
	name             string
	readiness        api.Readiness
	severity, reason string
	// rank orders entries before (in a search) or after (in a graph) their severity. Lower is earlier.
	rank int
	// tier orders the entries of a graph before their severity.
	tier int
}

// Site is the state that is searched or drawn.
type Site struct {
	state.Snapshot
	StateOf func(model.Object) check.State
}

func entryOf(db Site, o model.Object) entry {
	checked := db.StateOf(o)
	e := entry{object: o, name: nameOf(o), readiness: checked.Readiness}
	if found := checked.Findings; len(found) > 0 {
		e.severity, e.reason = found[0].Severity, found[0].SentenceFor(model.RefOf(o))
	}
	return e
}

func severityRank(severity string) int {
	return slices.Index([]string{api.SeverityProblem, api.SeverityWarning, ""}, severity)
}

func worstFirst(a, b entry) int {
	return cmp.Compare(severityRank(a.severity), severityRank(b.severity))
}

func byName(a, b entry) int {
	if c := compareNames(a.name, b.name); c != 0 {
		return c
	}
	return strings.Compare(a.object.Key(), b.object.Key())
}

// compareNames compares runs of digits by their length first, so that vm-2 comes before vm-10.
func compareNames(a, b string) int {
	for a != "" && b != "" {
		m, n := leadingDigits(a), leadingDigits(b)
		if m == 0 || n == 0 {
			m, n = 1, 1
		}
		if c := cmp.Or(cmp.Compare(m, n), strings.Compare(a[:m], b[:n])); c != 0 {
			return c
		}
		a, b = a[m:], b[n:]
	}
	return cmp.Compare(len(a), len(b))
}

func leadingDigits(s string) (n int) {
	for n < len(s) && '0' <= s[n] && s[n] <= '9' {
		n++
	}
	return n
}

func (e entry) summary(db state.Snapshot) api.ObjectSummary {
	s := api.ObjectSummary{
		Kind: e.object.Kind(), Key: e.object.Key(), Name: e.name, Readiness: e.readiness, Severity: e.severity, Reason: e.reason,
		Addresses: addressesOf(db, e.object), Details: slices.DeleteFunc(detailsOf(db, e.object), func(d string) bool { return d == "" }),
	}
	if p, ok := e.object.(*model.Port); ok {
		s.Node = handlers.PlaceOf(db.View, p).Worker
	}
	return s
}

func nameOf(o model.Object) string {
	if p, ok := o.(*model.Port); ok && p.VMName != "" {
		return p.QualifiedVMName()
	}
	if g, ok := o.(*model.SecurityGroup); ok {
		return diagnosis.GroupName(g)
	}
	return o.Key()
}

// addressesOf returns the addresses of an object, the one by which it is best known first.
func addressesOf(db state.Snapshot, o model.Object) (out []string) {
	var addresses []netip.Addr
	switch x := o.(type) {
	case *model.Network:
		if x.Plain {
			return nil
		}
		if x.CIDR6.IsValid() {
			return []string{x.CIDR, x.CIDR6.String()}
		}
		return []string{x.CIDR}
	case *model.Port:
		addresses = []netip.Addr{x.IP, db.Addressing6(x.NetworkID).OfPort(x)}
	case *model.Router:
		addresses = []netip.Addr{x.SNATIP()}
		if x.External != nil {
			addresses = append(addresses, db.Addressing6(x.External.NetworkID).OfRouter(x))
		}
	case *model.FloatingIP:
		addresses = []netip.Addr{x.FloatingIP, x.FixedIP}
	case *model.LoadBalancer:
		addresses = []netip.Addr{x.VIP, db.Addressing6(x.NetworkID).OfLoadBalancer(x)}
	case *model.Node:
		addresses = []netip.Addr{x.ManagementIP, x.DataIP}
	}
	for _, ip := range slices.Compact(addresses) {
		if ip.IsValid() {
			out = append(out, ip.String())
		}
	}
	return out
}

// detailsOf returns short facts about an object, the most important first. Some may be empty.
func detailsOf(db state.Snapshot, o model.Object) []string {
	switch x := o.(type) {
	case *model.Network:
		details := []string{strings.TrimSpace(string(x.Type) + " " + x.SegmentID), fmt.Sprint("MTU ", x.MTU)}
		if x.Plain {
			return append([]string{"plain"}, details...)
		}
		return details
	case *model.Port:
		return []string{labeled("on", handlers.PlaceOf(db.View, x).Worker), labeled("network", x.NetworkID), x.Key()}
	case *model.Router:
		return []string{labeled("on", handlers.SiteOf(db.View, x.Name).Hostname), spelling.Count(len(x.Internal), "network")}
	case *model.FloatingIP:
		details := []string{labeled("router", x.RouterName)}
		if d := distribution.Of(db.View, x); d != nil {
			details = append(details, labeled("via", d.Node), d.Reason)
		}
		return details
	case *model.LoadBalancer:
		return []string{spelling.Count(len(x.Members), "member"), labeled("network", x.NetworkID)}
	case *model.SecurityGroup:
		details := []string{spelling.Count(len(x.Rules), "rule"), labeled("log", string(x.Log))}
		if x.Audit {
			details = append(details, "audit")
		}
		return details
	case *model.FirewallPolicy:
		return []string{string(x.Action), fmt.Sprint("priority ", x.Priority), spelling.Count(len(x.Rules), "rule")}
	case *model.Node:
		return []string{api.RolesOf(x), string(db.NodeState(x.Hostname))}
	}
	return nil
}

func labeled(label, value string) string {
	if value == "" {
		return ""
	}
	return label + " " + value
}
