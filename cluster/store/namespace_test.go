package store

import "kvnet/internal/testns"

func init() { testns.Enter() }
