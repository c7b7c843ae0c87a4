package connlog

import (
	"slices"
	"testing"
	"time"
)

func TestRecentKeepsTheLatestDistinctConnections(t *testing.T) {
	r := NewRecent()
	port := PortID{"02:00:00:00:00:01", 1}
	for i, to := range []uint16{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 5, 5} {
		r.Add(port, Connection{Time: time.Unix(int64(i), 0), Port: to})
	}
	var got []uint16
	for _, c := range r.Of(port) {
		got = append(got, c.Port)
	}
	if want := []uint16{5, 12, 11, 10, 9, 8, 7, 6, 4, 3}; !slices.Equal(got, want) {
		t.Errorf("got the ports %v, want %v", got, want)
	}
	if changed := r.TakeChanged(); !slices.Equal(changed, []PortID{port}) {
		t.Errorf("%v have changed, want %v", changed, port)
	}
	r.Add(port, r.Of(port)...)
	if changed := r.TakeChanged(); len(changed) > 0 {
		t.Errorf("a repeated report has changed %v", changed)
	}
	r.Keep(func(PortID) bool { return false })
	if all := r.All(); len(all) > 0 {
		t.Errorf("%v are not forgotten", all)
	}
}
