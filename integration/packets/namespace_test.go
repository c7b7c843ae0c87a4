package packets

import "kvnet/internal/testns"

func init() { testns.Enter() }
