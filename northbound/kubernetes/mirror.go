package kubernetes

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"k8s.io/client-go/dynamic"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/kubeevent"
)

// Store is where the wanted objects are written. *store.Store implements it.
type Store interface {
	PutUnder(ctx context.Context, t store.Term, changes []store.Write) (int64, error)
}

// definitions tell whether objects that are gone were deleted one by one.
type definitions interface {
	// defined returns an error that says why not: the definition of the kind is gone or going
	// and took them along, or has come back just now, or nobody can tell.
	defined(ctx context.Context, k *kind) error
}

// mirror makes kvnet's objects equal to what Kubernetes wants.
type mirror struct {
	db          *state.DB
	store       Store
	term        store.Term
	log         *slog.Logger
	objects     map[*kind]*objects
	definitions definitions
	client      dynamic.Interface
	legacy      legacyNamespaces
	teams       *teams
	events      *kubeevent.Writer
	ovsRunDir   string
	// defaultLoadBalancer is that of Config.
	defaultLoadBalancer bool
	// serversBefore is Config.ServersBefore.
	serversBefore func(rulesVersion int) []string
}

// subject is what is looked at in one go: an object of kvnet's by its kind and key, or the ports
// of a VM, whose key is its namespace/name. A port that does not record its VM's namespace has the name alone.
type subject struct {
	kind model.Kind
	key  string
}

func (s subject) String() string {
	if s.kind == model.KindPort {
		return fmt.Sprintf("ports of VM %q", s.key)
	}
	return fmt.Sprintf("%s %q", s.kind, s.key)
}

func (s subject) Tenant() string {
	if namespace, _, ok := strings.Cut(s.key, "/"); ok {
		return namespace
	}
	return "kind " + string(s.kind)
}

// subjectOf is where an object of kvnet's is looked at.
func subjectOf(o model.Object) subject {
	if p, ok := o.(*model.Port); ok {
		return subject{model.KindPort, model.Origin{Namespace: p.Origin.Namespace, Name: p.VMName}.Path()}
	}
	return subject{o.Kind(), o.Key()}
}

// subjects are where an object of Kubernetes is looked at.
func (o *object) subjects() []subject {
	switch {
	case o.kind.makes == model.KindPort:
		return []subject{{model.KindPort, o.path()}}
	case o.wanted != nil:
		return []subject{{o.kind.makes, o.wanted.Key()}}
	}
	return nil
}

// look compares what is wanted with what is stored, and writes the difference. An error is to be
// tried again.
func (m *mirror) look(ctx context.Context, s subject) error {
	switch s.kind {
	case model.KindPort:
		err := m.lookAtPorts(ctx, s.key)
		m.teams.waiters.set(s, awaitedByPort(err))
		if err != nil {
			return errors.Join(err, m.teams.updateAccess(ctx, s.key))
		}
		return nil
	case model.KindSecurityGroup:
		return m.lookAtGroup(ctx, s.key)
	}
	for _, k := range kinds {
		if k.makes == s.kind {
			old := m.db.Snapshot().Get(s.kind, s.key)
			next, err := m.wantedOf(ctx, k, s.key, old)
			return errors.Join(err, m.reportUpgrade(k, s.key, m.write(ctx, old, next)), m.conflicts(s))
		}
	}
	return m.teams.look(ctx, s)
}

// reportUpgrade turns the error of a write that must wait for an upgrade into a refusal of the objects that want it.
func (m *mirror) reportUpgrade(k *kind, key string, err error) error {
	upgrade, ok := errors.AsType[*model.UpgradeError](err)
	if !ok {
		return err
	}
	var errs []error
	for _, o := range m.objects[k].by(byKey, key) {
		errs = append(errs, &refusal{o, upgrade})
	}
	return errors.Join(errs...)
}

// conflicts tells the definition of a network that is stored why it does not work.
func (m *mirror) conflicts(s subject) error {
	if s.kind != model.KindNetwork {
		return nil
	}
	if o, err := m.definitionOf(s.key), m.networkConflicts(s.key); o != nil && err != nil {
		return &refusal{o, err}
	}
	return nil
}

// errByREST says that a client of REST has made what an object of Kubernetes wants, too.
var errByREST = errors.New("it was written by REST and stays as it is; delete it there, and Kubernetes' will take its place")

// wantedOf is what the objects of a kind want to be stored in the place of old, which is nil if
// there is nothing under the key yet; nil: nothing. Beside an error it is what may be stored all
// the same.
func (m *mirror) wantedOf(ctx context.Context, k *kind, key string, old model.Object) (model.Object, error) {
	all := m.objects[k]
	if !all.synced() {
		return old, nil
	}
	if old != nil && originOf(old).Kind != k.name {
		why := errByREST
		if origin := originOf(old); origin != (model.Origin{}) {
			why = fmt.Errorf("%s %q is in use by %s %s", k.makes, key, origin.Kind, origin.Path())
		}
		var errs []error
		for _, o := range all.by(byKey, key) {
			errs = append(errs, &refusal{o, why})
		}
		return old, errors.Join(errs...)
	}
	winner, valid, errs := m.claim(k, key, old)
	switch {
	case valid:
		next := winner.wanted.Apply(old)
		setOrigin(next, winner.origin())
		if r, ok := next.(*model.Router); ok {
			if err := decide.RouteFaults(m.db.Snapshot().View, r, nil).Err(); err != nil {
				next, errs = old, append(errs, &refusal{winner, fmt.Errorf("spec: %w", err)})
			}
		}
		if n, ok := next.(*model.Node); ok {
			stored, _ := old.(*model.Node)
			if err := m.checkRunVMs(winner, stored, n); err != nil {
				return old, errors.Join(append(errs, err)...)
			}
		}
		if err := checkAddresses(m.db.Snapshot().View, old, next); err != nil {
			next, errs = old, append(errs, &refusal{winner, fmt.Errorf("spec: %w", err)})
		}
		return next, errors.Join(errs...)
	case winner != nil || old == nil || errors.Is(errors.Join(errs...), errUnsynced):
		return old, errors.Join(errs...) // what it was stays
	}
	if k == nodes {
		if err := m.keepForVMs(key); err != nil {
			return old, err
		}
	}
	if err := m.definitions.defined(ctx, k); err != nil {
		return old, errors.Join(append(errs, fmt.Errorf("is kept: %w", err))...)
	}
	return nil, errors.Join(errs...)
}

// write stores next in the place of old, if they differ.
func (m *mirror) write(ctx context.Context, old, next model.Object) error {
	if same(old, next) {
		return nil
	}
	return m.put(ctx, store.Write{Old: old, New: next})
}

// put waits until the snapshot has what it has written, so that nothing is written twice.
func (m *mirror) put(ctx context.Context, w ...store.Write) error {
	var rev int64
	var err error
	if a, ok := m.store.(allocator); ok {
		rev, err = a.PutWith(ctx, m.term, w, m.teams.allocationFor(w[len(w)-1].New))
	} else {
		rev, err = m.store.PutUnder(ctx, m.term, w)
	}
	if err != nil {
		return err
	}
	return m.db.WaitRevision(ctx, rev)
}

// same reports whether two objects, or none, are stored as the same text.
func same(a, b model.Object) bool {
	if a == nil || b == nil || a == b {
		return a == b
	}
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

// written is implemented by all objects that clients write.
type written interface{ WrittenBy() *model.Origin }

func originOf(o model.Object) model.Origin { return *o.(written).WrittenBy() }

func setOrigin(o model.Object, origin model.Origin) { *o.(written).WrittenBy() = origin }
