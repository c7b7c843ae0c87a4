package tenants

import (
	"flag"
	"iter"
	"testing"

	"kvnet/internal/test/testseed"
)

var allLayouts = flag.Bool("all-layouts", false, "run each case with all its layouts, and not with one of each kind")

// networkKinds says of a layout's networks whether each is a tunnel network, a physical one or absent.
type networkKinds [2]string

func kindsOf[L layout | layoutPair](l L) (kinds networkKinds) {
	var pair layoutPair
	switch l := any(l).(type) {
	case layout:
		pair.first = l
	case layoutPair:
		pair = l
	}
	for i, network := range []layout{pair.first, pair.second} {
		switch {
		case network == layout{}:
		case network.IsTunnel():
			kinds[i] = "tunnel"
		default:
			kinds[i] = "physical"
		}
	}
	return kinds
}

// drawn returns the layouts that a case runs with, and their indexes. Tunnel networks and physical ones have different rules,
// so each combination of them gets one layout, with a drawn type and bridge. Under -short the case chooses by the index.
func drawn[L layout | layoutPair](s *site, layouts []L) iter.Seq2[int, L] {
	alike := map[networkKinds][]int{}
	for i, l := range layouts {
		alike[kindsOf(l)] = append(alike[kindsOf(l)], i)
	}
	return func(yield func(int, L) bool) {
		for i, l := range layouts {
			runs := testing.Short() || *allLayouts || i == testseed.Pick(s.T, alike[kindsOf(l)]...)
			if runs && !yield(i, l) {
				return
			}
		}
	}
}
