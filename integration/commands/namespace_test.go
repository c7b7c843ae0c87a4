package commands

import "kvnet/internal/testns"

func init() { testns.Enter() }
