package tenants

import "kvnet/internal/test/testns"

func init() { testns.Enter() }
