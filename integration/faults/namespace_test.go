package faults

import "kvnet/internal/testns"

func init() { testns.Enter() }
