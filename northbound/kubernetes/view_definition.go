package kubernetes

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// generatedDefinition returns the write, or nil, for the definition by which Multus attaches VMs to a network.
// Somebody else's definition is left alone.
func generatedDefinition(in source.Input, key string) (write *viewWrite, exists bool) {
	namespace, name, _ := strings.Cut(key, "/")
	networks := source.TeamKinds[team.KindNetwork]
	providers := source.TeamKinds[team.KindProviderNetwork]
	present := in.At(source.NetworkDefinitions, key)
	ns := in.At(source.Namespaces, namespace)
	exists = present != nil || in.At(networks, key) != nil || ns != nil && in.At(providers, name) != nil
	if !in.Listed(source.NetworkDefinitions, source.Namespaces, networks, providers) || ns == nil || ns.DeletionTimestamp != nil ||
		present != nil && !source.IsGenerated(present) {
		return nil, exists
	}
	ref, n := in.Translator().Definition(namespace, name, present != nil)
	switch owner := in.Team(ref); {
	case n == nil && present != nil:
		write = new(writeView(in, source.NetworkDefinitions, key, nil))
	case n != nil && owner != nil && (present == nil || !isCurrent(in, present, owner, n)):
		want := &view{owner: owner, labels: map[string]string{source.GeneratedLabel: "true"}, spec: map[string]any{"config": pluginConfig(in, name, n)}}
		if present != nil { // other tools, such as Forklift, are configured there
			want.annotations = maps.Clone(present.Annotations)
			delete(want.annotations, source.NetworkAnnotation)
		}
		write = new(writeView(in, source.NetworkDefinitions, key, want))
	}
	return write, exists
}

func pluginConfig(in source.Input, name string, n *model.Network) string {
	var optional string
	if in.OVSRunDir != "" {
		optional = fmt.Sprintf(`,"ovsdb":%q`, "unix:"+path.Join(in.OVSRunDir, "db.sock"))
	}
	if n.ClusterIngress {
		optional += `,"clusterIngress":true`
	}
	if in.AttachPods {
		optional += `,"attachPods":true`
	}
	return fmt.Sprintf(`{"cniVersion":"1.0.0","name":%q,"type":%q,"mtu":%d%s}`, name, source.PluginKvnet, n.MTU, optional)
}

// isCurrent reports whether a generated definition has the right plugin and owner, and no annotation that
// would make it an ONOS-style network.
func isCurrent(in source.Input, definition, owner *source.Object, n *model.Network) bool {
	return definition.Plugin.Text == pluginConfig(in, owner.Name, n) && definition.Wanted == nil && definition.Err == nil &&
		slices.ContainsFunc(definition.OwnerReferences, func(r metav1.OwnerReference) bool { return r.UID == owner.UID })
}
