package cli

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

var flows = &Kind{
	Singular: "flow", Plural: "flows", aliases: []string{"rule", "rules"}, wrapper: "flows", observed: true, Filters: []string{"node", "switch", "owner"},
	columns: []string{"SWITCH", "OWNER", "STATE", "RULE", "", "REASON"},
	batches: func(ctx context.Context, s Session) iter.Seq2[[]row, error] { return s.flowBatches(ctx) },
	list: func(ctx context.Context, s Session) (rows []row, err error) {
		for batch, err := range s.flowBatches(ctx) {
			if err != nil {
				return nil, err
			}
			rows = append(rows, batch...)
		}
		return sortedBySwitch(rows), nil
	},
}

// flowsPerBatch bounds the memory of a list of rules. A longer list is sorted and aligned in parts.
const flowsPerBatch = 5 * api.MaxFlowsPage

// flowBatches yields the rules that the session's filter means.
func (s Session) flowBatches(ctx context.Context) iter.Seq2[[]row, error] {
	return func(yield func([]row, error) bool) {
		known, err := s.knownSwitches(ctx)
		var ids []string
		if err == nil {
			ids, err = s.filteredSwitches(ctx, known)
		}
		if err != nil {
			yield(nil, err)
			return
		}
		var batch []api.FlowView
		for _, id := range ids {
			for page, err := range s.Client.FlowPages(ctx, id, s.Filter.Owner) {
				if err != nil {
					yield(nil, err)
					return
				}
				if batch = append(batch, page.Flows...); len(batch) < flowsPerBatch {
					continue
				}
				// The last switch may continue in the next page, so it begins the next batch, unless it fills this one.
				last := batch[len(batch)-1].Switch
				end := cmp.Or(slices.IndexFunc(batch, func(f api.FlowView) bool { return f.Switch == last }), len(batch))
				if !yield(known.flowRows(batch[:end]), nil) {
					return
				}
				batch = slices.Delete(batch, 0, end)
			}
		}
		yield(known.flowRows(batch), nil)
	}
}

// filteredSwitches returns the ids of the switches that the session's filter means. An empty id stands for all.
func (s Session) filteredSwitches(ctx context.Context, known switchesByID) ([]string, error) {
	id := s.Filter.Switch
	if id != "" && !strings.HasPrefix(id, "of:") {
		s.IgnoreNotFound = false
		found, err := s.find(ctx, switches, []string{id})
		if err != nil {
			return nil, err
		}
		id = found[0].key
	}
	if s.Filter.Node == "" {
		return []string{id}, nil
	}
	if d, err := model.ParseDPID(id); err == nil {
		id = d.String()
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(known)), func(other string) bool {
		return known[other].Node != s.Filter.Node || !picks(id, other)
	}), nil
}

type switchesByID map[string]api.SwitchView

func (s Session) knownSwitches(ctx context.Context) (switchesByID, error) {
	all, err := client.Switches.List(ctx, s.Client)
	known := switchesByID{}
	for _, sw := range all {
		known[sw.ID] = sw
	}
	return known, err
}

func (known switchesByID) flowRows(list []api.FlowView) []row {
	rows := make([]row, len(list))
	for i, f := range list {
		name := cmp.Or(switchName(known[f.Switch]), f.Switch)
		rows[i] = row{
			key: f.Switch + " " + f.Owner + " " + f.Rule, aliases: []string{f.Owner, name, f.Switch}, value: f,
			cells: []string{name, f.Owner, f.State, f.Rule, f.Reason},
		}
	}
	return sortedBySwitch(rows)
}

func sortedBySwitch(rows []row) []row {
	slices.SortStableFunc(rows, func(a, b row) int { return strings.Compare(a.cells[0], b.cells[0]) })
	return rows
}
