package server

import (
	"kvnet/internal/testns"
)

func init() { testns.Enter() }
