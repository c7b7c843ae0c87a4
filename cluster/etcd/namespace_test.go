package etcd

import "kvnet/internal/testns"

func init() { testns.Enter() }
