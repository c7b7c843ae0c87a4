package state

import (
	"slices"
	"testing"

	"kvnet/model"
)

// Of two routers with one address, the older has it. REST refuses such an edit, but ONOS's kinds can make it.
func TestAnOlderRouterThatTakesAnEgressAddressWaitsForItsHosts(t *testing.T) {
	router := func(name, address string, created int64) *model.Router {
		return &model.Router{Created: created, Modified: created, Name: name, External: &model.External{NetworkID: "egress", IPText: address}}
	}
	blue, edited := router("blue", "169.254.192.12", 1), router("blue", "169.254.192.11", 1)
	hosts := []string{"w1", "w2"}
	db := New()
	if err := db.Replace(2, []model.Object{blue, router("red", "169.254.192.11", 2), &model.RouterStatus{Name: "red", Life: 2, EgressHosts: hosts}}); err != nil {
		t.Fatal(err)
	}
	holds := db.Snapshot().HoldDownsFor(blue, edited)
	if !slices.ContainsFunc(holds, func(h *model.HoldDown) bool {
		return h.Identifier == "address 169.254.192.11" && !h.IsFor(edited) && slices.Equal(h.EgressHosts, hosts)
	}) {
		t.Errorf("none of %d hold-downs keeps red's address from blue until %v have deleted its connections", len(holds), hosts)
	}
}
