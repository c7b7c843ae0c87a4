package rest

import (
	"fmt"
	"sync"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/rest/internal/view"
)

// maxForms bounds the bytes of the forms that are kept.
const maxForms = 64 << 20

// forms keeps the JSON of objects that were read, so that each version of an object
// is encoded once. There is at most one form for each stored object: forget drops
// it when the object changes or goes. Beside them is the last list of each kind.
type forms struct {
	db    *state.DB
	limit int

	mu   sync.RWMutex
	kept map[subject]form
	last map[model.Kind]list
	size int
}

// list is the JSON of all objects of a kind, by key.
type list struct {
	version uint64 // of the tables that it is made of
	text    []byte
}

// shownFrom are the kinds, besides its own, that the JSON of an object depends on.
var shownFrom = map[model.Kind][]model.Kind{
	model.KindRouter:       {model.KindRouterStatus, model.KindNode, model.KindNodeStatus, model.KindNetwork},
	model.KindPort:         {model.KindNetwork},
	model.KindNode:         {model.KindNodeStatus},
	model.KindLoadBalancer: {model.KindLoadBalancerStatus, model.KindNetwork, model.KindPort},
}

// subject names a stored object.
type subject struct {
	kind model.Kind
	key  string
}

// form is the JSON of one version of an object.
type form struct {
	object  model.Object
	decided decided
	text    []byte
}

// decided is what the JSON of an object shows and the object itself doesn't hold.
type decided struct {
	status  model.Object // what is decided about it
	gateway string       // of a router
	ipv6    model.Addressing6
	members string // of a load balancer that checks them in both families
}

func decidedAbout(db state.Snapshot, o model.Object) decided {
	switch x := o.(type) {
	case *model.Port:
		return decided{ipv6: view.Addressing6(db, x)}
	case *model.Router:
		return decided{status: db.RouterStatus(x.Name), gateway: view.Gateway(db, x), ipv6: view.Addressing6(db, x)}
	case *model.Node:
		return decided{status: db.NodeStatus(x.Hostname)}
	case *model.LoadBalancer:
		d := decided{status: db.LoadBalancerStatus(x.Name), ipv6: view.Addressing6(db, x)}
		if x.HealthCheck != nil && x.VIP6.IsValid() {
			d.members = fmt.Sprint(db.WithAllMembers(x).Members)
		}
		return d
	}
	return decided{}
}

func newForms(db *state.DB) *forms {
	return &forms{db: db, limit: maxForms, kept: map[subject]form{}, last: map[model.Kind]list{}}
}

// of is the JSON of an object in a snapshot. It must not be changed.
func (f *forms) of(db state.Snapshot, o model.Object) ([]byte, error) {
	x, seen := subject{o.Kind(), o.Key()}, decidedAbout(db, o)
	f.mu.RLock()
	had, ok := f.kept[x]
	f.mu.RUnlock()
	if ok && had.object == o && had.decided == seen {
		return had.text, nil
	}
	text, err := api.Marshal(view.Object(db, o))
	if err != nil {
		return nil, err
	}
	f.keep(x, form{o, seen, text})
	if f.db.Snapshot().Get(x.kind, x.key) != o {
		// It has changed meanwhile, and forget may have been there already.
		f.drop(x, o)
	}
	return text, nil
}

// list is the JSON of all objects of a kind in a snapshot, by key. It must not be
// changed.
func (f *forms) list(db state.Snapshot, k model.Kind) ([]byte, error) {
	version := db.Version(k) // none of those that are added up ever falls
	for _, other := range shownFrom[k] {
		version += db.Version(other)
	}
	f.mu.RLock()
	had, ok := f.last[k]
	f.mu.RUnlock()
	if ok && had.version == version {
		return had.text, nil
	}
	parts := make([][]byte, 0, db.Len(k))
	length := len("[]")
	for o := range db.Objects(k) {
		text, err := f.of(db, o)
		if err != nil {
			return nil, err
		}
		parts = append(parts, text)
		length += len(text) + len(",")
	}
	text := append(make([]byte, 0, length), '[')
	for i, p := range parts {
		if i > 0 {
			text = append(text, ',')
		}
		text = append(text, p...)
	}
	text = append(text, ']')
	f.keepList(k, list{version, text})
	return text, nil
}

func (f *forms) keepList(k model.Kind, now list) {
	f.mu.Lock()
	defer f.mu.Unlock()
	had := f.last[k]
	if now.version < had.version {
		return
	}
	delete(f.last, k)
	f.size -= len(had.text)
	if size := f.size + len(now.text); size <= f.limit {
		f.last[k], f.size = now, size
	}
}

func (f *forms) keep(x subject, now form) {
	f.mu.Lock()
	defer f.mu.Unlock()
	size := f.size - len(f.kept[x].text) + len(now.text)
	if size <= f.limit {
		f.kept[x], f.size = now, size
	}
}

// forget drops what the changes have made old.
func (f *forms) forget(changes []model.Change) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range changes {
		x := subject{c.Kind, c.Key}
		if had, ok := f.kept[x]; ok && had.object != c.New {
			f.remove(x, had)
		}
	}
}

// drop drops a form if it is that of the object.
func (f *forms) drop(x subject, o model.Object) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if had, ok := f.kept[x]; ok && had.object == o {
		f.remove(x, had)
	}
}

// remove is called with f.mu held.
func (f *forms) remove(x subject, had form) {
	delete(f.kept, x)
	f.size -= len(had.text)
}
