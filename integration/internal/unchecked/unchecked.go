// Package unchecked stores objects that take what others use. REST refuses them, but an earlier release may have stored them.
package unchecked

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"

	"kvnet/cluster/store"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
)

// Object is the body of a POST, with the last element of its path.
type Object struct {
	Kind string
	Body any
}

func (o Object) model() (model.Object, error) {
	text, err := json.Marshal(o.Body)
	if err != nil {
		return nil, err
	}
	var body api.Object
	switch model.Kind(o.Kind) {
	case model.KindPort:
		body, err = api.Decode[api.Port](text)
	case model.KindRouter:
		body, err = api.Decode[api.Router](text)
	case model.KindFloatingIP:
		body, err = api.Decode[api.FloatingIP](text)
	case model.KindLoadBalancer:
		body, err = api.Decode[api.LoadBalancer](text)
	default:
		err = errors.New("this kind is not supported")
	}
	if err != nil {
		return nil, fmt.Errorf("read %s %s: %w", o.Kind, text, err)
	}
	return body.Apply(nil), nil
}

// Create stops a single server, adds objects to its store in their order, and starts it again.
func Create(ctx context.Context, s *server.Server, objects ...Object) error {
	return Edit(ctx, s, func(st *store.Store, _ *state.DB) error { return put(ctx, st, objects) })
}

// Edit stops a single server, lets a function write to its store, and starts it again. That can set what only Kubernetes does.
func Edit(ctx context.Context, s *server.Server, write func(*store.Store, *state.DB) error) error {
	if err := s.Stop(); err != nil {
		return err
	}
	config := store.Config{Dir: s.DataDir(), Name: s.Name, Listen: "127.0.0.1:0", MinFree: -1, Logger: slog.New(slog.DiscardHandler)}
	db := state.New()
	st, err := store.Open(ctx, config, db)
	if err != nil {
		return err
	}
	if err := errors.Join(write(st, db), st.Close()); err != nil {
		return err
	}
	return s.Start(ctx)
}

func put(ctx context.Context, st *store.Store, objects []Object) error {
	for _, o := range objects {
		next, err := o.model()
		if err != nil {
			return err
		}
		if _, err := st.Put(ctx, []store.Write{{New: next}}); err != nil {
			return err
		}
	}
	return nil
}
