package rest

import (
	"sync"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/rest/internal/view"
)

// maxCachedLists bounds the bytes of a listCache.
const maxCachedLists = 64 << 20

// listCache keeps the JSON lists of the store's latest revision. They show only what is stored, and nothing that is observed.
type listCache struct {
	limit int

	mu       sync.Mutex
	revision int64
	lists    map[model.Kind][]byte
	size     int
}

// of returns the JSON of all objects of a kind, by key. It must not be changed.
func (c *listCache) of(db state.Snapshot, k model.Kind) ([]byte, error) {
	if list := c.get(db.Revision(), k); list != nil {
		return list, nil
	}
	list := []byte{'['}
	for o := range db.Objects(k) {
		if len(list) > 1 {
			list = append(list, ',')
		}
		if err := api.Encode(view.Object(db, o), func(text []byte) { list = append(list, text...) }); err != nil {
			return nil, err
		}
	}
	list = append(list, ']')
	c.put(db.Revision(), k, list)
	return list, nil
}

func (c *listCache) get(revision int64, k model.Kind) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	if revision != c.revision || c.lists == nil {
		c.revision = revision
		c.lists = map[model.Kind][]byte{}
		c.size = 0
	}
	return c.lists[k]
}

func (c *listCache) put(revision int64, k model.Kind, list []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if revision == c.revision && c.lists[k] == nil && c.size+len(list) <= c.limit {
		c.lists[k] = list
		c.size += len(list)
	}
}
