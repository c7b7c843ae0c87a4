package kubernetes

import (
	"context"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/team"
)

// generatedLabel marks the NetworkAttachmentDefinitions that kvnet creates. It grants nothing: the name of
// a definition alone decides the network.
const generatedLabel = "kvnet.io/managed"

// definitionKind is the kind of the subjects for such definitions.
const definitionKind model.Kind = "NetworkAttachmentDefinition"

const definitionTimeout = 10 * time.Second

func definitionSubject(namespace, name string) subject {
	return subject{definitionKind, namespace + "/" + name}
}

func isGenerated(definition *object) bool { return definition.Labels[generatedLabel] == "true" }

// lookAtDefinition creates, restores or deletes the definition by which Multus attaches VMs to a network.
// Somebody else's definition is left alone.
func (t *teams) lookAtDefinition(ctx context.Context, namespace, name string) error {
	for _, k := range []*kind{networkDefinitions, namespaceKind, teamKinds[team.KindNetwork], teamKinds[team.KindProviderNetwork]} {
		if !t.objects[k].synced() {
			return nil
		}
	}
	present := t.objects[networkDefinitions].at(namespace + "/" + name)
	if ns := t.objects[namespaceKind].at(namespace); ns == nil || ns.DeletionTimestamp != nil || present != nil && !isGenerated(present) {
		return nil
	}
	ref, n := t.translator().Definition(namespace, name, present != nil)
	owner := teamCluster{t.mirror}.object(ref)
	client := t.client.Resource(networkDefinitions.resource).Namespace(namespace)
	ctx, cancel := context.WithTimeout(ctx, definitionTimeout)
	defer cancel()
	var err error
	switch {
	case n == nil && present != nil:
		err = client.Delete(ctx, name, *metav1.NewRVDeletionPrecondition(present.ResourceVersion))
	case n == nil || owner == nil:
	case present == nil:
		_, err = client.Create(ctx, generatedDefinition(namespace, owner, n), metav1.CreateOptions{FieldManager: "kvnet"})
	case !isCurrent(present, owner, n):
		next := generatedDefinition(namespace, owner, n)
		next.SetResourceVersion(present.ResourceVersion)
		_, err = client.Update(ctx, next, metav1.UpdateOptions{FieldManager: "kvnet"})
	}
	if err == nil || apierrors.IsAlreadyExists(err) || apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		return nil // the informer brings what has changed
	}
	if ref.Kind == team.KindNetwork && owner != nil {
		return &refusal{owner, transient{fmt.Errorf("write its NetworkAttachmentDefinition: %w", err)}}
	}
	return err
}

func pluginConfig(name string, n *model.Network) string {
	return fmt.Sprintf(`{"cniVersion":"1.0.0","name":%q,"type":%q,"mtu":%d}`, name, pluginKvnet, n.MTU)
}

// isCurrent reports whether a generated definition has the right plugin and owner, and no annotation that
// would make it an ONOS-style network.
func isCurrent(definition, owner *object, n *model.Network) bool {
	return definition.plugin.text == pluginConfig(owner.Name, n) && definition.wanted == nil && definition.err == nil &&
		slices.ContainsFunc(definition.OwnerReferences, func(r metav1.OwnerReference) bool { return r.UID == owner.UID })
}

func generatedDefinition(namespace string, owner *object, n *model.Network) *unstructured.Unstructured {
	u := &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{"config": pluginConfig(owner.Name, n)}}}
	u.SetGroupVersionKind(networkDefinitions.resource.GroupVersion().WithKind(networkDefinitions.name))
	u.SetNamespace(namespace)
	u.SetName(owner.Name)
	u.SetLabels(map[string]string{generatedLabel: "true"})
	u.SetOwnerReferences([]metav1.OwnerReference{controllerReference(owner)})
	return u
}
