package source

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/metadata"
)

// returning is how long the objects of a kind may take to come back after its definition.
const returning = time.Minute

const crdTimeout = 10 * time.Second

// CRDs asks the API server for the definition of a kind. Whoever deletes a
// CustomResourceDefinition deletes all its objects, seldom on purpose.
type CRDs struct {
	client dynamic.Interface
	// metadata gets the metadata alone. Some of KubeVirt's definitions are huge, and each object
	// that is gone asks.
	metadata  metadata.Interface
	questions map[*Kind]*question
}

// NewCRDs returns CRDs that ask through these clients.
func NewCRDs(client dynamic.Interface, meta metadata.Interface) CRDs {
	d := CRDs{client, meta, map[*Kind]*question{}}
	for _, k := range Kinds {
		d.questions[k] = &question{}
	}
	return d
}

var definitionResource = schema.GroupVersionResource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"}

// Defined returns nil if the objects of a kind that are gone were deleted one by one. Otherwise their definition took
// them along, or has come back just now, or nobody can tell.
func (d CRDs) Defined(ctx context.Context, k *Kind) error {
	if k.Resource.Group == "" {
		return nil // Kubernetes' own
	}
	return d.questions[k].ask(func() error { return d.ask(ctx, k) })
}

func (d CRDs) ask(ctx context.Context, k *Kind) error {
	name := k.Resource.GroupResource().String()
	ctx, cancel := context.WithTimeout(ctx, crdTimeout)
	defer cancel()
	crd, err := d.metadata.Resource(definitionResource).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return errors.New("its definition " + name + " is gone, too")
	case err != nil:
		return fmt.Errorf("nobody knows whether its definition was deleted, too: %w", err)
	case crd.GetDeletionTimestamp() != nil:
		return errors.New("its definition " + name + " is being deleted, too")
	case time.Since(crd.GetCreationTimestamp().Time) < returning:
		return fmt.Errorf("its definition %s is there for less than %s, and the objects may be on their way", name, returning)
	}
	return nil
}

// HasStatus reports whether the objects of a kind have a status of their own.
func (d CRDs) HasStatus(ctx context.Context, k *Kind) bool {
	crd, err := d.client.Resource(definitionResource).Get(ctx, k.Resource.GroupResource().String(), metav1.GetOptions{})
	if err != nil {
		return false
	}
	versions, _, _ := unstructured.NestedSlice(crd.Object, "spec", "versions")
	return slices.ContainsFunc(versions, func(v any) bool {
		version, _ := v.(map[string]any)
		_, ok, _ := unstructured.NestedMap(version, "subresources", "status")
		return ok && version["name"] == k.Resource.Version
	})
}
