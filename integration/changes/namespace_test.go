package changes

import "kvnet/internal/testns"

func init() { testns.Enter() }
