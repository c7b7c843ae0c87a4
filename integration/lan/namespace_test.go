package lan

import "kvnet/internal/test/testns"

func init() { testns.Enter() }
