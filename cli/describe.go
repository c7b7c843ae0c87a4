package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/northbound/api"
)

// Describe prints the story of the things of a kind that some names mean, or of all.
func (s Session) Describe(ctx context.Context, k *Kind, names []string) error {
	rows, err := s.find(ctx, k, names)
	if err != nil {
		return err
	}
	if s.Format == Name {
		return s.print(k.names(rows))
	}
	if len(rows) == 0 {
		s.notef("No %s found.\n", k.Plural)
	}
	known := sync.OnceValues(func() (switchesByID, error) { return s.knownSwitches(ctx) })
	for i, r := range rows {
		if err := s.describe(ctx, k, r, i == 0, known); err != nil {
			return fmt.Errorf("describe %s %q: %w", k.Singular, r.key, err)
		}
	}
	return nil
}

func (s Session) describe(ctx context.Context, k *Kind, r row, first bool, knownSwitches func() (switchesByID, error)) error {
	story, err := s.story(ctx, k, r)
	if err != nil {
		return err
	}
	if s.Format.structured() {
		return s.printDocument(story)
	}
	if story.Spec == nil { // a kind that nobody writes
		story.Spec = story.Object
	}
	object, err := YAML.encode(withoutLongLists(story.Spec))
	if err != nil {
		return err
	}
	var p page
	if !first {
		p.line("")
	}
	p.line("%s/%s", k.Singular, r.key)
	title := "Status"
	if story.Origin != "" {
		title = "Spec (from " + story.Origin + ")"
	}
	p.sentences(title, strings.Split(strings.TrimSpace(string(object)), "\n"))
	var decided [][]string
	if story.Readiness != nil {
		decided = append(decided, []string{"readiness:", story.Readiness.String()})
	}
	for _, d := range story.Decided {
		decided = append(decided, []string{d.Name + ":", d.Value})
	}
	p.section("Status", decided)
	p.section("Firewall rules", firewallRows(story.FirewallRules))
	p.sentences("Problems", story.Problems)
	p.sentences("Warnings", story.Warnings)
	p.section("Waiting for", waitingRows(story))
	s.describeTraffic(ctx, &p, k, r.key)
	known, err := knownSwitches()
	if err != nil {
		return err
	}
	p.rules(known.flowRows(story.Flows), s.Format)
	if len(story.Events) > 0 {
		p.section("Events", events.lines(Table, eventRows(withoutRepeatedChanges(story.Events))))
	}
	return s.print(p.String())
}

// withoutLongLists replaces each long list of an object by its length. It edits the text, so the fields keep their order.
func withoutLongLists(object json.RawMessage) json.RawMessage {
	const mostShown = model.MaxSecurityGroupRules // so that a group is always shown whole
	var members map[string]json.RawMessage
	_ = json.Unmarshal(object, &members) // any other value stays as it is
	for _, value := range members {
		var items []json.RawMessage
		if json.Unmarshal(value, &items) == nil && len(items) > mostShown {
			object = bytes.Replace(object, value, fmt.Appendf(nil, `"%d entries (-o yaml lists them)"`, len(items)), 1)
		}
	}
	return object
}

// waitingRows has one row for each thing that rules wait for, with the owners of those rules.
func waitingRows(story api.Story) (rows [][]string) {
	var awaited []string
	owners := map[string][]string{}
	for _, w := range story.Waiting {
		awaited = append(awaited, w.For)
		owners[w.For] = append(owners[w.For], readableOwner(w.Owner))
	}
	for _, what := range dedup.List(awaited) {
		rows = append(rows, []string{what, "(" + firstNames(dedup.List(owners[what])) + ")"})
	}
	return rows
}

// readableOwner returns the name of an owner with the keys in it as users wrote them.
func readableOwner(owner string) string {
	if text, err := url.PathUnescape(owner); err == nil {
		return text
	}
	return owner
}

func (s Session) story(ctx context.Context, k *Kind, r row) (story api.Story, err error) {
	if k == gateways {
		k = nodes
	}
	if k.Writable() {
		return s.Client.Describe(ctx, model.Kind(k.Singular), r.key)
	}
	if k == switches {
		report, err := s.Client.Flows(ctx, r.key, "")
		if err != nil {
			return story, err
		}
		story.Flows, story.Waiting = report.Flows, report.Waiting
	}
	story.Object, err = json.Marshal(r.value)
	return story, err
}

// rules adds the rules in the format wide, and else their number by switch and state.
func (p *page) rules(rows []row, f Format) {
	if len(rows) == 0 {
		return
	}
	if f == Wide {
		lines := flows.lines(Table, rows)
		column := slices.Index(lines[0], "OWNER")
		for _, cells := range lines[1:] {
			cells[column] = readableOwner(cells[column])
		}
		p.section("OpenFlow rules", lines)
		return
	}
	counts := map[[3]string]int{}
	for _, r := range rows {
		rule := r.value.(api.FlowView)
		counts[[3]string{r.cells[0], rule.State, rule.Reason}]++
	}
	var lines [][]string
	for _, k := range slices.SortedFunc(maps.Keys(counts), func(a, b [3]string) int { return slices.Compare(a[:], b[:]) }) {
		lines = append(lines, []string{k[0], fmt.Sprint(counts[k], " ", k[1]), k[2]})
	}
	p.section("OpenFlow rules (-o wide lists them)", lines)
}
