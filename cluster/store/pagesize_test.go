package store

import (
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

func TestPagesGrowWhileTheirValuesAreSmall(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		keys, valueSize int
		want            int64
	}{{0, 0, 256}, {256, 200, 512}, {8192, 200, maxPageKeys}, {1024, 8 << 10, 511}, {1024, 1 << 20, 256}} {
		page := slices.Repeat([]*mvccpb.KeyValue{{Value: make([]byte, c.valueSize)}}, c.keys)
		if got := nextPageSize(page, 256); got != c.want {
			t.Errorf("after %d values of %d bytes: %d keys, want %d", c.keys, c.valueSize, got, c.want)
		}
	}
}
