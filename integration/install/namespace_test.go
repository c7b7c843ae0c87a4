package install

import "kvnet/internal/testns"

func init() { testns.Enter() }
