package kubernetes

import (
	"context"
	"errors"
	"maps"
	"slices"

	"kvnet/cluster/store"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
)

// Objects that ask for each other's values would wait for ever, or free a value that a third one could take. This file
// finds such a cycle, repeats the decision of each object as if the others had already moved, and stores all in one transaction.

// maxSwapped bounds the objects that one search for a cycle visits.
const maxSwapped = 64

// swap resolves the cycle that one of some stored objects is in. If done is true, its subject must write nothing else,
// and is queued again.
func (w *writer) swap(ctx context.Context, in source.Input, waiting ...model.Object) (done bool, err error) {
	for _, o := range waiting {
		changes, err := w.planSwap(in, o)
		if err != nil {
			return true, err
		}
		if len(changes) == 0 {
			continue
		}
		revision, err := w.store.CommitUnder(ctx, w.term, changes)
		switch {
		case err == nil:
			return true, w.inputs.DB.WaitRevision(ctx, revision)
		case isTaken(err): // its holder still wants a value, and each object's own write reports that
		case errors.Is(err, store.ErrConflict), errors.Is(err, store.ErrNotLeader), errors.Is(err, store.ErrUnavailable), ctx.Err() != nil:
			return true, err
		}
	}
	return false, nil
}

// participant is a stored object with the proposal for it.
type participant struct {
	stored model.Object
	proposal
}

// planSwap returns the transaction for the cycle of an object, or nothing.
func (w *writer) planSwap(in source.Input, first model.Object) ([]store.Change, error) {
	p := proposer{in: in, claims: w.ledger.At(in)}
	group := cycleOf(first, func(o model.Object) proposal { return p.propose(in.DB, o) })
	for i, member := range group {
		db, err := withOthersMoved(in.DB, group, i)
		if err != nil {
			return nil, err
		}
		if group[i].proposal = p.propose(db, member.stored); group[i].refused {
			return nil, nil
		}
	}
	return w.changesOf(group), nil
}

// cycleOf returns the objects that wait for first and for which it waits, directly or not. They are followed by
// the holders of their values that wait for nothing, because those may follow them to another address.
func cycleOf(first model.Object, propose func(model.Object) proposal) (group []participant) {
	visited := []participant{{first, propose(first)}}
	for i := 0; i < len(visited); i++ {
		for _, holder := range visited[i].holders {
			if len(visited) < maxSwapped && !slices.ContainsFunc(visited, participantIs(holder)) {
				visited = append(visited, participant{holder, propose(holder)})
			}
		}
	}
	for waitedFor := []model.Object{first}; len(waitedFor) > 0; waitedFor = waitedFor[1:] {
		for _, v := range visited {
			if v.waitsFor(waitedFor[0]) && !slices.ContainsFunc(group, participantIs(v.stored)) {
				group = append(group, v)
				waitedFor = append(waitedFor, v.stored)
			}
		}
	}
	cycle := slices.Clone(group)
	for _, v := range visited {
		if len(v.holders) == 0 && slices.ContainsFunc(cycle, func(member participant) bool { return member.waitsFor(v.stored) }) {
			group = append(group, v)
		}
	}
	return group
}

func participantIs(o model.Object) func(participant) bool {
	return func(p participant) bool { return model.RefOf(p.stored) == model.RefOf(o) }
}

func (p participant) waitsFor(o model.Object) bool {
	return slices.ContainsFunc(p.holders, func(holder model.Object) bool { return model.RefOf(holder) == model.RefOf(o) })
}

// withOthersMoved returns the state in which all members of a group but one are replaced by their proposals.
func withOthersMoved(db state.Snapshot, group []participant, except int) (state.Snapshot, error) {
	var deletions, writes []state.Event
	for i, member := range group {
		if i == except {
			continue
		}
		deletions = append(deletions, store.Write{Old: member.stored}.Event(db.Revision()))
		if member.next != nil && !participantIs(member.next)(group[except]) { // a port's key is its MAC
			writes = append(writes, store.Write{Old: member.stored, New: member.next}.Event(db.Revision()))
		}
	}
	fork := db.Fork()
	err := fork.Apply(db.Revision(), slices.Concat(deletions, writes))
	return fork.Snapshot(), err
}

// changesOf returns one change for each key whose object changes. There are none if two members end with one key.
func (w *writer) changesOf(group []participant) (changes []store.Change) {
	replaced := map[model.Ref]model.Object{}
	for _, member := range group {
		replaced[model.RefOf(member.stored)] = member.stored
	}
	written := dedup.By(slices.Clone(group), func(member participant) model.Ref { return model.RefOf(member.next) })
	if len(written) < len(group) {
		return nil
	}
	for _, member := range group {
		ref := model.RefOf(member.next)
		if old := replaced[ref]; !source.Same(old, member.next) {
			// The allocator would refuse a router the address to which its own floating IPs follow it.
			allocate := source.IsTeams(member.next) && ref.Kind != model.KindRouter
			changes = append(changes, store.Change{Write: store.Write{Old: old, New: member.next}, Allocate: allocate, Allocation: w.allocationFor(member.next)})
		}
		delete(replaced, ref)
	}
	for old := range maps.Values(replaced) {
		changes = append(changes, store.Change{Write: store.Write{Old: old}})
	}
	return changes
}
