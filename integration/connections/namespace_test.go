package connections

import "kvnet/internal/testns"

func init() { testns.Enter() }
