package securitygroup_test

import "kvnet/internal/testns"

func init() { testns.Enter() }
