package probe_test

import "kvnet/internal/test/testns"

func init() { testns.Enter() }
