package compat

import "kvnet/internal/testns"

func init() { testns.Enter() }
