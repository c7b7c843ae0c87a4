package linear

import "kvnet/internal/testns"

func init() { testns.Enter() }
