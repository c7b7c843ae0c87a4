package kubernetes

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/dynamic"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
)

// NodeUID returns the UID of a Node of the watch, whatever its role, or "". It sends no request.
func (w *Watcher) NodeUID(name string) string {
	if a := w.now.Load(); a != nil && a.session != nil {
		if o := a.session.inputs.Cache.Snapshot().At(source.Nodes, name); o != nil {
			return string(o.UID)
		}
	}
	return ""
}

// LookUpNode asks the API server for the UID of a Node, and returns "" if there is none. It needs no Watcher, and so no leader.
func LookUpNode(ctx context.Context, kubeconfig string, settings *model.APIConfig, name string) (uid string, err error) {
	config, err := clientConfig(kubeconfig, settings)
	if err != nil {
		return "", err
	}
	client, err := dynamic.NewForConfig(config)
	if err != nil {
		return "", fmt.Errorf("invalid Kubernetes settings: %w", err)
	}
	// The servers may list Nodes, but not get them.
	byName := metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector(metav1.ObjectNameField, name).String()}
	list, err := client.Resource(source.Nodes.Resource).List(ctx, byName)
	if err != nil {
		return "", fmt.Errorf("look up Node %s: %w", name, err)
	}
	if len(list.Items) == 0 {
		return "", nil
	}
	return string(list.Items[0].GetUID()), nil
}
