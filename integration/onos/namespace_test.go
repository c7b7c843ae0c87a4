package onos

import "kvnet/internal/testns"

func init() { testns.Enter() }
