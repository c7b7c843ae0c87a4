package kubernetes

import (
	"context"
	"errors"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	"kvnet/northbound/kubernetes/internal/source"
)

// HasNode reports whether the watch has a Node, whatever its role. It sends no request.
func (w *Watcher) HasNode(name string) bool {
	a := w.now.Load()
	return a != nil && a.session != nil && a.session.inputs.Cache.Snapshot().At(source.Nodes, name) != nil
}

// LacksNode asks the API server whether a Node is absent, because the watch may be outdated.
func (w *Watcher) LacksNode(ctx context.Context, name string) (bool, error) {
	a := w.now.Load()
	if a == nil || a.session == nil {
		return false, errors.New("no API server is watched")
	}
	// The servers may list Nodes, but not get them.
	byName := metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector(metav1.ObjectNameField, name).String()}
	list, err := a.session.teams.client.Resource(source.Nodes.Resource).List(ctx, byName)
	if err != nil {
		return false, fmt.Errorf("look up Node %s: %w", name, err)
	}
	return len(list.Items) == 0, nil
}
