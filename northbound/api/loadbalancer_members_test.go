package api

import (
	"maps"
	"net/netip"
	"slices"
	"testing"

	"kvnet/model"
)

func TestAddedMembersWaitWhileAnotherServes(t *testing.T) {
	const a, b, c = "10.0.0.1", "10.0.0.2", "10.0.0.3"
	var stored model.Object
	for _, step := range []struct {
		name             string
		checked          bool
		members, waiting []string
	}{
		{"created", true, []string{a}, nil},
		{"one is added", true, []string{a, b}, []string{b}},
		{"written again", true, []string{a, b}, []string{b}},
		{"the check is turned off", false, []string{a, b}, nil},
		{"it is turned on, and one is added", true, []string{a, c}, []string{c}},
		{"all are replaced", true, []string{b}, nil},
	} {
		body := &LoadBalancer{Name: new("web"), VIP: new("10.0.0.200"), NetworkID: new("net"), Members: step.members}
		if step.checked {
			body.HealthCheck = &HealthCheck{Type: new(model.CheckPing)}
		}
		stored = body.Apply(stored)
		got := slices.SortedFunc(maps.Keys(stored.(*model.LoadBalancer).Instances), netip.Addr.Compare)
		if !slices.EqualFunc(got, step.waiting, func(ip netip.Addr, want string) bool { return ip.String() == want }) {
			t.Errorf("%s: %v wait, want %v", step.name, got, step.waiting)
		}
	}
}
