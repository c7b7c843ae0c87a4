package kubernetes

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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
	ctx, cancel := context.WithTimeout(ctx, definitionTimeout)
	defer cancel()
	var err error
	switch {
	case n == nil && present != nil:
		err = t.send(ctx, networkDefinitions, namespace, name, present, nil)
	case n != nil && owner != nil && (present == nil || !t.isCurrent(present, owner, n)):
		want := &view{owner: owner, labels: map[string]string{generatedLabel: "true"}, spec: map[string]any{"config": t.pluginConfig(name, n)}}
		err = t.send(ctx, networkDefinitions, namespace, name, present, want)
	}
	if err == nil || apierrors.IsAlreadyExists(err) || apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		return nil // the informer brings what has changed
	}
	if ref.Kind == team.KindNetwork && owner != nil {
		return &refusal{owner, transient{fmt.Errorf("write its NetworkAttachmentDefinition: %w", err)}}
	}
	return err
}

func (t *teams) pluginConfig(name string, n *model.Network) string {
	var optional string
	if t.ovsRunDir != "" {
		optional = fmt.Sprintf(`,"ovsdb":%q`, "unix:"+path.Join(t.ovsRunDir, "db.sock"))
	}
	if n.ClusterIngress {
		optional += `,"clusterIngress":true`
	}
	return fmt.Sprintf(`{"cniVersion":"1.0.0","name":%q,"type":%q,"mtu":%d%s}`, name, pluginKvnet, n.MTU, optional)
}

// isCurrent reports whether a generated definition has the right plugin and owner, and no annotation that
// would make it an ONOS-style network.
func (t *teams) isCurrent(definition, owner *object, n *model.Network) bool {
	return definition.plugin.text == t.pluginConfig(owner.Name, n) && definition.wanted == nil && definition.err == nil &&
		slices.ContainsFunc(definition.OwnerReferences, func(r metav1.OwnerReference) bool { return r.UID == owner.UID })
}
