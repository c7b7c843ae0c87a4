package bgp

import "kvnet/internal/testns"

func init() { testns.Enter() }
