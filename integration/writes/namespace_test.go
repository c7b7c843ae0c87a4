package writes

import "kvnet/internal/test/testns"

func init() { testns.Enter() }
