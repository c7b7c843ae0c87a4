package commands

import "kvnet/internal/test/testns"

func init() { testns.Enter() }
