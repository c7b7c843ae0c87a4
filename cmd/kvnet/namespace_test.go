package main

import "kvnet/internal/testns"

func init() { testns.Enter() }
