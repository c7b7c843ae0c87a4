package etcd

import "kvnet/internal/test/testns"

func init() { testns.Enter() }
