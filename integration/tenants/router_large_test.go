package tenants

import (
	"fmt"
	"testing"

	"kvnet/integration/internal/testsite"
)

// The gateway of a router with more than 8 networks has conjunctions instead of a rule for each pair.
func TestRouterWithManyNetworks(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	var networks []*testsite.Network
	for i := range 10 {
		networks = append(networks, s.AddNetwork("many", []layout{vlan, vxlanOnBrInt}[i%2], fmt.Sprint("10.77.", i)))
	}
	r := s.AddRouter("many", s.NewMAC(), networks...)
	vms := []*host{s.AddVM("a", networks[0], w1, 11), s.AddVM("b", networks[3], w2, 11), s.AddVM("c", networks[8], w2, 11)}
	s.Settle()
	for _, from := range vms {
		for _, to := range vms {
			if from != to {
				s.ExpectConnection(from, to.Addr, to, from.Addr)
			}
		}
		s.ExpectSNAT(from, r)
	}
}
