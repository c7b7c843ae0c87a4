package lan

import "kvnet/internal/testns"

func init() { testns.Enter() }
