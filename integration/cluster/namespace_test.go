package cluster

import "kvnet/internal/testns"

func init() { testns.Enter() }
