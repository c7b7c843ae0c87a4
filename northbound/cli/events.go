package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

var events = &Kind{
	Singular: "event", Plural: "events", wrapper: client.Events.Wrapper, log: true,
	columns: []string{"TIME", "EVENT", "OBJECT", "CHANGE", "", "REVISION"},
	list: func(ctx context.Context, s Session) ([]row, error) {
		list, err := client.Events.List(ctx, s.Client)
		return eventRows(list), err
	},
}

func eventRows(list []api.PastEvent) (rows []row) {
	for _, e := range list {
		object := string(e.Kind) + "/" + e.Key
		rows = append(rows, row{key: fmt.Sprint(e.Revision, " ", e.Event, " ", object), aliases: []string{object, e.Key}, value: e,
			cells: []string{e.Time.UTC().Format(time.RFC3339), e.Event, object, changeText(e), fmt.Sprint(e.Revision)}})
	}
	return rows
}

// changeText names the fields that an event has changed, with their values if these are short.
func changeText(e api.PastEvent) string {
	var before, after map[string]json.RawMessage
	if json.Unmarshal(e.Old, &before) != nil || json.Unmarshal(e.New, &after) != nil {
		return "" // the object is new or gone, as the event's name says
	}
	all := maps.Clone(before)
	maps.Copy(all, after)
	shown := func(v json.RawMessage) string { return cmp.Or(strings.ReplaceAll(string(v), `"`, ""), none) }
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		switch was, is := before[name], after[name]; {
		case bytes.Equal(was, is):
		case len(was)+len(is) > 80:
			parts = append(parts, name)
		default:
			parts = append(parts, fmt.Sprintf("%s: %s -> %s", name, shown(was), shown(is)))
		}
	}
	return strings.Join(parts, "; ")
}
