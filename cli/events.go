package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

var events = &Kind{
	Singular: "event", Plural: "events", wrapper: client.Events.Wrapper, log: true,
	columns: []string{"TIME", "EVENT", "OBJECT", "CHANGE", "", "REVISION", "ACCOUNT"},
	list: func(ctx context.Context, s Session) ([]row, error) {
		list, err := s.Client.SelectEvents(ctx, s.Namespace)
		return eventRows(list), err
	},
}

func eventRows(list []api.PastEvent) (rows []row) {
	for _, e := range list {
		object := string(e.Kind) + "/" + e.Key
		rows = append(rows, row{key: fmt.Sprint(e.Revision, " ", e.Event, " ", object), aliases: []string{object, e.Key}, value: e,
			cells: []string{e.Time.UTC().Format(time.RFC3339), e.Event, object, changeText(e), fmt.Sprint(e.Revision), e.Account}})
	}
	return rows
}

// withoutRepeatedChanges leaves the changes of a write with only the first of its events.
func withoutRepeatedChanges(list []api.PastEvent) []api.PastEvent {
	list = slices.Clone(list)
	for i := len(list) - 1; i > 0; i-- {
		if list[i].Revision == list[i-1].Revision && slices.Equal(list[i].Changes, list[i-1].Changes) {
			list[i].Changes = nil
		}
	}
	return list
}

// changeText names the fields that an event has changed, with their values.
func changeText(e api.PastEvent) string {
	var parts []string
	for _, c := range e.Changes {
		if c.Old == "" && c.New == "" {
			parts = append(parts, c.Field)
		} else {
			parts = append(parts, fmt.Sprintf("%s: %s -> %s", c.Field, cmp.Or(c.Old, none), cmp.Or(c.New, none)))
		}
	}
	return strings.Join(parts, "; ")
}
