package golden

import "kvnet/internal/testns"

func init() { testns.Enter() }
