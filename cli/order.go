package cli

import (
	"cmp"
	"net/http"
	"slices"

	"kvnet/model/relation"
	"kvnet/northbound/api"
)

// This file orders the changes of a command. The refusals of a dry run say which change needs which. Those that need each
// other, as in a swap, become one transaction. So a transaction is as small as it can be, however long the file is.

// inWriteOrder moves an allocation behind the changes that name addresses of its network, so that it cannot
// take one of those, and a floating IP behind the port whose address it waits for.
func inWriteOrder(changes []change) []change {
	lastNamed := map[string]int{}
	for i, c := range changes {
		if c.addresses.named() {
			lastNamed[c.addresses.network] = i
		}
	}
	// A change that stays has an even rank, and those that are moved behind it have the next odd one.
	rank := make(map[objectID]int, len(changes))
	for i, c := range changes {
		r := 2 * i
		if c.addresses.allocated() {
			r = max(r, 2*lastNamed[c.addresses.network]+1)
		}
		if c.addressOf != "" {
			r = max(r, rank[objectID{ports, c.addressOf}])
		}
		rank[c.objectID] = r
	}
	slices.SortStableFunc(changes, func(a, b change) int { return cmp.Compare(rank[a.objectID], rank[b.objectID]) })
	return changes
}

// joinFamilyMoves joins the nodes whose dataIp changes its address family into as few transactions as possible. Only the nodes
// of one family have tunnels, so routers would move if they were written one by one.
func joinFamilyMoves(changes []change) {
	var moves []*change
	for i := range changes {
		if changes[i].changesFamily() {
			moves = append(moves, &changes[i])
		}
	}
	for group := range slices.Chunk(moves, api.MaxTransactionRequests) {
		for i, c := range group {
			c.need(group[(i+1)%len(group)])
		}
	}
	if len(moves) > 0 {
		sortByNeeds(changes)
	}
}

func (c *change) changesFamily() bool {
	before, wasNode := c.before.(*api.Node)
	after, isNode := c.after.(*api.Node)
	return wasNode && isNode && before.Model().DataIP.Is6() != after.Model().DataIP.Is6()
}

// need records that another change must not come after c, and reports whether that is news.
func (c *change) need(other *change) bool {
	isNews := !slices.Contains(c.needs, other.objectID)
	if isNews {
		c.needs = append(c.needs, other.objectID)
	}
	return isNews
}

func isRefusal(r api.WriteResult) bool { return r.Status >= http.StatusMultipleChoices }

// noteHolders finds the changes that were refused for a value which another change might leave to them. It reports whether
// that is news.
func noteHolders(tried []step, results []api.WriteResult) (noted bool) {
	type position struct {
		*change
		step int
	}
	positions := map[objectID]position{}
	for i, s := range tried {
		for _, c := range s {
			positions[c.objectID] = position{c, i}
		}
	}
	for i, s := range tried {
		h := results[i].Holder
		if h == nil {
			continue
		}
		c := s.culprit(results[i].Request)
		switch holder, ok := positions[objectID{kindNamed(h.Kind), h.Key}]; {
		case !ok || holder.step == i:
		case holder.result != created && (holder.step > i || isRefusal(results[holder.step])): // it has yet to give the value up
			noted = c.need(holder.change) || noted
		case holder.step < i && holder.addresses.allocated() && c.addresses.named(): // it would do with another address
			noted = holder.need(c) || noted
		}
	}
	return noted
}

// noteFullPool makes the first change that has found its pool full need the later ones that give up an address. It reports
// whether that is news.
func noteFullPool(tried []step, results []api.WriteResult) (noted bool) {
	i := slices.IndexFunc(results[:len(tried)], func(r api.WriteResult) bool { return r.Status == http.StatusConflict })
	if i < 0 {
		return false
	}
	c := tried[i].culprit(results[i].Request)
	if results[i].Holder != nil || !c.addresses.allocated() {
		return false
	}
	for _, later := range slices.Concat(tried[i+1:]...) {
		if later.givesUpAddress() {
			noted = c.need(later) || noted
		}
	}
	return noted
}

// givesUpAddress reports whether an object has or names an address before its change, and perhaps not after it.
func (c *change) givesUpAddress() bool {
	if c.before == nil {
		return false
	}
	had, named := addressUseOf(c.before), relation.AddressesNamedBy(modelOf(c.before))
	if c.after == nil {
		return had.named() || len(named) > 0
	}
	return had.named() && had != addressUseOf(c.after) || !slices.Equal(named, relation.AddressesNamedBy(modelOf(c.after)))
}

// sortByNeeds moves the changes that another needs before it, and joins those that need each other into a step. They are
// the strongly connected components of Tarjan's algorithm, which finds them in that order.
func sortByNeeds(changes []change) {
	unsorted, sorted := slices.Clone(changes), changes[:0]
	index := make(map[objectID]int, len(changes))
	for i, c := range unsorted {
		index[c.objectID] = i
	}
	var stack []int
	// lowest is the least height of the stack that a change leads back to. It is 0 before its visit, and placed afterwards.
	lowest, placed := make([]int, len(changes)), len(changes)+1
	var visit func(i int) int
	visit = func(i int) int {
		if lowest[i] != 0 {
			return lowest[i]
		}
		stack = append(stack, i)
		height := len(stack)
		lowest[i] = height
		for _, id := range unsorted[i].needs {
			if needed, ok := index[id]; ok {
				lowest[i] = min(lowest[i], visit(needed))
			}
		}
		if lowest[i] == height {
			for n, member := range slices.Sorted(slices.Values(stack[height-1:])) {
				c := unsorted[member]
				c.withPrevious = n > 0
				sorted, lowest[member] = append(sorted, c), placed
			}
			stack = stack[:height-1]
		}
		return lowest[i]
	}
	for i := range unsorted {
		visit(i)
	}
}
