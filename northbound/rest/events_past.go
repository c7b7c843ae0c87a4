package rest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"kvnet/northbound/api"
)

const maxPastEvents = 1000

// pastEvents is what `kvnet get events` calls.
//
// @ID          listEvents
// @Summary     The latest events
// @Description Up to 1000 of those that this server has seen since its start, the oldest first.
// @Tags        inspection
// @Produce     json
// @Success     200 {object} object{events=[]api.PastEvent} "the events"
// @x-added     true
// @Router      /kvnet/v1/events/latest [get]
func (s *Server) pastEvents(c *gin.Context) error {
	list, err := s.feed.latest(subject{}, maxPastEvents)
	if err != nil {
		return err
	}
	return s.answer(c, http.StatusOK, map[string]any{"events": list})
}

// latest returns up to n events about an object, the oldest first. The zero subject means all objects.
func (f *feed) latest(about subject, n int) ([]api.PastEvent, error) {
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
