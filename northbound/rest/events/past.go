package events

import (
	"encoding/json"
	"fmt"
	"slices"

	"kvnet/model"
	"kvnet/northbound/api"
)

// held is an event of a batch that the feed holds.
type held struct {
	*batch
	*event
}

// Latest returns up to n events about an object, the oldest first. Empty kind and key mean all objects.
func (f *Feed) Latest(kind model.Kind, key string, n int) ([]api.PastEvent, error) {
	if key == "" {
		return f.Page(kind, "", 0, n)
	}
	f.mu.Lock()
	list := f.bySubject[subject{kind, key}]
	list = slices.Clone(list[max(0, len(list)-n):])
	f.mu.Unlock()
	return f.decode(list)
}

// mayBeIn is also true of a floating IP without a namespace, which may get one from a router that comes later.
func (e *event) mayBeIn(namespace string) bool {
	return e.namespace == namespace || e.namespace == "" && e.about.kind == model.KindFloatingIP
}

// Page skips the latest events about a kind in a namespace, and returns up to n before them, the oldest first.
// An empty kind or namespace means all.
func (f *Feed) Page(kind model.Kind, namespace string, skip, n int) ([]api.PastEvent, error) {
	f.mu.Lock()
	batches := slices.Clone(f.batches)
	f.mu.Unlock()
	var list []held
	for _, b := range slices.Backward(batches) {
		for i := len(b.events) - 1; i >= 0 && len(list) < n; i-- {
			if kind != "" && b.events[i].about.kind != kind || namespace != "" && !b.events[i].mayBeIn(namespace) {
				continue
			}
			if skip--; skip < 0 {
				list = append(list, held{b, &b.events[i]})
			}
		}
	}
	slices.Reverse(list)
	return f.decode(list)
}

// index and unindex keep bySubject equal to the batches. They are called with f.mu held, unindex for the oldest batch.
func (f *Feed) index(b *batch) {
	for i, e := range b.events {
		f.bySubject[e.about] = append(f.bySubject[e.about], held{b, &b.events[i]})
	}
}

func (f *Feed) unindex(b *batch) {
	for _, e := range b.events {
		list := f.bySubject[e.about]
		list[0] = held{}
		if f.bySubject[e.about] = list[1:]; len(list) == 1 {
			delete(f.bySubject, e.about)
		}
	}
}

func (f *Feed) decode(list []held) ([]api.PastEvent, error) {
	out := []api.PastEvent{}
	for _, e := range list {
		past := api.PastEvent{Time: e.time, Revision: e.revision, Event: e.name}
		if err := json.Unmarshal(e.data, &past); err != nil {
			return nil, fmt.Errorf("read event %s of revision %d: %w", e.name, e.revision, err)
		}
		f.mu.Lock()
		if a := f.authors[e.written%maxBatches]; a.revision == e.written {
			past.Account = a.account
		}
		f.mu.Unlock()
		latest := past.New
		switch {
		case string(past.Old) == "null":
			past.Type, past.Old = api.EventCreated, nil
		case string(past.New) == "null":
			past.Type, past.New, latest = api.EventDeleted, nil, past.Old
		case past.New != nil:
			past.Type, past.Changes = api.EventUpdated, api.ChangesBetween(past.Old, past.New)
		}
		if past.Kind == model.KindPort {
			past.VM = vmOf(latest)
		}
		out = append(out, past)
	}
	return out, nil
}

func vmOf(port json.RawMessage) string {
	var p struct{ VMName, VMNamespace string }
	if json.Unmarshal(port, &p) != nil || p.VMNamespace == "" {
		return p.VMName
	}
	return p.VMNamespace + "/" + p.VMName
}
