package isolation

import "kvnet/internal/testns"

func init() { testns.Enter() }
