package store

import "go.etcd.io/etcd/api/v3/mvccpb"

// Limits for one page of a listing.
const (
	maxPageKeys  = 8192
	maxPageBytes = 4 << 20
)

// nextPageSize returns the number of keys to request after a page. etcd counts all remaining keys for
// every page, so pages of one small size would take quadratic time.
func nextPageSize(page []*mvccpb.KeyValue, least int64) int64 {
	keys, size := int64(len(page)), int64(1)
	for _, kv := range page {
		size += int64(len(kv.Key) + len(kv.Value))
	}
	return max(least, min(2*keys, maxPageKeys, keys*maxPageBytes/size))
}
