package bench

import "kvnet/internal/testns"

func init() { testns.Enter() }
