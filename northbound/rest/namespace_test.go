package rest

import "kvnet/internal/testns"

func init() { testns.Enter() }
