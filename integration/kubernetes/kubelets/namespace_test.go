package kubelets

import "kvnet/internal/testns"

func init() { testns.Enter() }
