package node

import "kvnet/internal/test/testns"

func init() { testns.Enter() }
