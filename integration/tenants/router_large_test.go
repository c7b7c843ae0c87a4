package tenants

import (
	"fmt"
	"testing"
)

// The gateway of a router with more than 8 networks has conjunctions instead of a rule for each pair.
func TestRouterWithManyNetworks(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	var networks []*network
	for i := range 10 {
		networks = append(networks, s.addNetwork("many", []layout{vlan, vxlanOnBrInt}[i%2], fmt.Sprint("10.77.", i)))
	}
	r := s.addRouter("many", s.newMAC(), networks...)
	vms := []*host{s.addVM("a", networks[0], w1, 11), s.addVM("b", networks[3], w2, 11), s.addVM("c", networks[8], w2, 11)}
	s.settle()
	for _, from := range vms {
		for _, to := range vms {
			if from != to {
				s.expectConnection(from, to.ip, to, from.ip)
			}
		}
		s.expectSNAT(from, r)
	}
}
