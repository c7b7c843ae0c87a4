package events

import (
	"encoding/json"
	"fmt"
	"slices"

	"kvnet/model"
	"kvnet/northbound/api"
)

// Latest returns up to n events about an object, the oldest first. Empty kind and key mean all objects.
func (f *Feed) Latest(kind model.Kind, key string, n int) ([]api.PastEvent, error) {
	about := subject{kind, key}
	f.mu.Lock()
	batches := slices.Clone(f.batches)
	f.mu.Unlock()
	out := []api.PastEvent{}
	for _, b := range slices.Backward(batches) {
		for _, e := range slices.Backward(b.events) {
			if len(out) == n || about != (subject{}) && e.about != about {
				continue
			}
			past := api.PastEvent{Time: b.time, Revision: b.revision, Event: e.name}
			if err := json.Unmarshal(e.data, &past); err != nil {
				return nil, fmt.Errorf("read event %s of revision %d: %w", e.name, b.revision, err)
			}
			for _, version := range []*json.RawMessage{&past.Old, &past.New} {
				if string(*version) == "null" {
					*version = nil
				}
			}
			out = append(out, past)
		}
	}
	slices.Reverse(out)
	return out, nil
}
