package agent

import "kvnet/internal/testns"

func init() { testns.Enter() }
