package tenants

import "kvnet/internal/testns"

func init() { testns.Enter() }
