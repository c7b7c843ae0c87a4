package kubernetes

import "kvnet/internal/testns"

func init() { testns.Enter() }
