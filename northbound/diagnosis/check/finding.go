package check

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/northbound/api"
)

const (
	problem = api.SeverityProblem
	warning = api.SeverityWarning
	skipped = api.SeveritySkipped
)

// fault identifies something that is broken, so that checks can refer to each other's findings.
type fault struct {
	kind   faultKind
	object model.Ref
	part   string
}

type faultKind int

const (
	faultControl        faultKind = iota // kvnet cannot program a bridge of a node
	faultNoController                    // a bridge of a node has no controller
	faultSetup                           // a node's bridges cannot be configured
	faultOVSDB                           // a node's database does not respond
	faultCarrier                         // a node's uplink to the physical network part is down
	faultUplink                          // a gateway's probes get no response through that uplink
	faultWayOut                          // a gateway does not reach something that a router needs
	faultSegment                         // test frames are lost on that uplink or beyond it
	faultEndpoint                        // they are lost at this node, and not at its peer
	faultTunnels                         // a node's tunnels drop everything
	faultTunnelSource                    // a node sends tunnel packets from an unknown address
	faultTunnelPort                      // another device of a node has the UDP port of a tunnel
	faultMTU                             // a node's tunnel interface has too small an MTU
	faultEncryption                      // a node's agent fails to encrypt tunnels
	faultEncryptionStep                  // a node has not reached the cluster's step of encryption
	faultInterface                       // a port's interface is down or misconfigured
	faultField                           // the field part of an object is unusable; without part, the object is missing
	faultNotReady                        // an object has no rules, or a node is not COMPLETE
)

func nodeRef(hostname string) model.Ref { return model.Ref{Kind: model.KindNode, Key: hostname} }

func (k faultKind) on(hostname string) fault { return fault{kind: k, object: nodeRef(hostname)} }

func (k faultKind) onUplinks(hostname string, physical ...string) (out []fault) {
	for _, name := range physical {
		out = append(out, fault{k, nodeRef(hostname), name})
	}
	return out
}

// finding is what one check has seen. It is a symptom, and not reported itself, if another finding
// establishes one of its causes.
type finding struct {
	api.Finding
	faults, causes []fault
	// A symptom passes these on to its root cause.
	affected, actions, evidence []string
	links                       []api.Link  // for some of the affected
	concerned                   []model.Ref // the objects beside its subject whose state it is a part of
}

func (f *finding) establishes(faults ...fault) *finding {
	f.faults = append(f.faults, faults...)
	return f
}

func (f *finding) causedBy(faults ...fault) *finding {
	f.causes = append(f.causes, faults...)
	return f
}

func (f *finding) affects(names ...string) *finding {
	f.affected = append(f.affected, names...)
	return f
}

// affectsObjects is affects for stored objects.
func (f *finding) affectsObjects(objects ...api.Link) *finding {
	for _, o := range objects {
		f.affects(o.Text).concerns(model.Ref{Kind: o.Kind, Key: o.Key})
	}
	f.links = append(f.links, objects...)
	return f
}

func (f *finding) concerns(objects ...model.Ref) {
	f.concerned = append(f.concerned, objects...)
}

// mentions links to objects that the text of a finding names.
func (f *finding) mentions(objects ...api.Link) *finding {
	f.Links = append(f.Links, objects...)
	return f
}

func (f *finding) handledBy(actions ...string) *finding {
	f.actions = append(f.actions, actions...)
	return f
}

// withEvidence sets what a symptom adds to the text of its root cause.
func (f *finding) withEvidence(text string) *finding {
	f.evidence = append(f.evidence, text)
	return f
}

func (f *finding) about(o model.Ref) *finding {
	f.Kind, f.Key = o.Kind, o.Key
	return f
}

// findings collects the findings of several goroutines.
type findings struct {
	mu   sync.Mutex
	list []*finding
}

func (f *findings) add(severity, check, subject, found, remedy string) *finding {
	added := &finding{Severity: severity, Check: check, Subject: subject, Found: found, Cure: remedy}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list = append(f.list, added)
	return added
}

// addFor adds a finding whose subject is a stored object.
func (f *findings) addFor(severity, check string, o model.Ref, found, remedy string) *finding {
	return f.add(severity, check, subjectOf(o), found, remedy).about(o)
}

func subjectOf(o model.Ref) string { return string(o.Kind) + " " + o.Key }

// rootCauses returns the findings of roots as clients get them.
func (f *findings) rootCauses() []api.Finding { return published(f.roots()) }

func published(list []*finding) (out []api.Finding) {
	for _, x := range list {
		out = append(out, x.Finding)
	}
	return out
}

// roots returns the findings that are no symptoms. Those with the same text become one, which is a
// problem if any of them or of their symptoms is, and concerns all their objects.
func (f *findings) roots() []*finding {
	g := causeGraph{establishers: map[fault][]*finding{}, roots: map[*finding][]*finding{}}
	for _, x := range f.list {
		for _, established := range x.faults {
			g.establishers[established] = append(g.establishers[established], x)
		}
	}
	var order []*finding
	byText := map[findingText]*finding{}
	for _, x := range f.list {
		for _, root := range g.rootsOf(x) {
			merged := byText[root.text()]
			if merged == nil {
				merged = &finding{Finding: root.Finding}
				byText[root.text()], order = merged, append(order, merged)
			}
			merged.affects(x.affected...).handledBy(x.actions...).concerns(x.concerned...)
			merged.links = append(merged.links, x.links...)
			if x.Kind != "" && x.Severity != skipped {
				merged.concerns(model.Ref{Kind: x.Kind, Key: x.Key})
			}
			if x != root {
				merged.evidence = append(merged.evidence, x.evidence...)
			}
			if x.Severity == problem {
				merged.Severity = problem
			}
		}
	}
	for _, x := range order {
		x.Found = strings.Join(append([]string{x.Found}, sortedSet(x.evidence)...), "; ")
		x.Affects, x.Action = some(sortedSet(x.affected)), some(sortedSet(x.actions))
		x.Links = slices.Concat(x.Links, x.shownLinks())
		x.concerned = dedup.List(x.concerned)
	}
	return order
}

// shownLinks returns a link for each stored object that Affects names, in the same order.
func (f *finding) shownLinks() (out []api.Link) {
	for _, text := range firstFew(sortedSet(f.affected)) {
		if i := slices.IndexFunc(f.links, func(l api.Link) bool { return l.Text == text }); i >= 0 {
			out = append(out, f.links[i])
		}
	}
	return out
}

// findingText is what two findings share if they report the same thing.
type findingText struct{ check, subject, found, remedy string }

func (f *finding) text() findingText { return findingText{f.Check, f.Subject, f.Found, f.Cure} }

type causeGraph struct {
	establishers map[fault][]*finding
	roots        map[*finding][]*finding
}

// rootsOf returns the root causes of a finding, or the finding itself if it is one.
func (g causeGraph) rootsOf(f *finding) []*finding {
	roots, visited := g.roots[f]
	if visited {
		return roots
	}
	g.roots[f] = nil // ends a cycle, one of whose findings becomes the root
	for _, cause := range f.causes {
		for _, other := range g.establishers[cause] {
			roots = append(roots, g.rootsOf(other)...)
		}
	}
	if len(roots) == 0 {
		roots = []*finding{f}
	}
	g.roots[f] = dedup.List(roots)
	return g.roots[f]
}

func sortedSet(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }

// some joins the first few items of a list, and counts the rest.
func some(list []string) string {
	shown := firstFew(list)
	if len(shown) < len(list) {
		return fmt.Sprintf("%s and %d more", strings.Join(shown, ", "), len(list)-len(shown))
	}
	return strings.Join(list, ", ")
}

// firstFew returns the start of a list, or all of it if only one item would be left out.
func firstFew[T any](list []T) []T {
	const most = 4
	if len(list) > most+1 {
		return list[:most]
	}
	return list
}
