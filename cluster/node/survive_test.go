package node

import (
	"context"
	"errors"
	"net"
	"testing"

	"kvnet/cluster/store"
	"kvnet/internal/test/testenv"
)

// Each case lacks one condition for a to go on without b. The first shows that the others suffice.
func TestOneOfTwoServersGoesOnOnlyIfJustTheOthersNodeIsDeleted(t *testing.T) {
	t.Parallel()
	a, b, c := bootstrap(t)
	stop(t, c, a)
	must(t, newRetirer(t, a, allNodes).reconcileForAnHour(t.Context()))
	members, err := a.store.Members(t.Context())
	must(t, err)
	a.peers.setMembers(members)
	if _, _, lost := a.lostPartner(); lost {
		t.Fatal("b counts as lost while it runs")
	}
	stop(t, b, a)
	var own, partner store.Member
	testenv.Until(t, "b counts as lost", func() (lost bool) {
		own, partner, lost = a.lostPartner()
		return lost
	})

	for name, c := range map[string]struct {
		nodes    map[string]string
		err      error
		portOpen bool
		want     bool
	}{
		"b's Node is deleted":           {nodes: map[string]string{"a": "uid-a"}, want: true},
		"a partition":                   {nodes: map[string]string{"a": "uid-a", "b": "uid-b"}},
		"both Nodes are deleted":        {},
		"a's Node has registered again": {nodes: map[string]string{"a": "later"}},
		"b's port is open":              {nodes: map[string]string{"a": "uid-a"}, portOpen: true},
		"the API server fails":          {nodes: map[string]string{"a": "uid-a"}, err: errors.New("connection refused")},
	} {
		t.Run(name, func(t *testing.T) {
			if c.portOpen {
				paused, err := net.Listen("tcp", partner.Address)
				must(t, err)
				defer paused.Close()
			}
			a.host.LookUpNode = func(_ context.Context, name string) (string, error) { return c.nodes[name], c.err }
			if got, err := a.survives(t.Context(), own, partner); got != c.want || !errors.Is(err, c.err) {
				t.Errorf("got %t, %v; want %t", got, err, c.want)
			}
		})
	}
}
