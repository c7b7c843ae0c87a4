package kubernetes

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// defaultEgress is the ProviderNetwork that kvnet creates when nodes have model.NodeEgress and no ProviderNetwork uses it.
// A chart cannot, because it installs the CRD at the same time.
var defaultEgress = team.Ref{Kind: team.KindProviderNetwork, Name: "node-egress"}

// defaultEgressCIDR has room for the most routers, and avoids the link-local addresses of clouds and other CNIs.
const defaultEgressCIDR = "169.254.192.0/18"

// hasEgressProvider reports whether a ProviderNetwork is on model.NodeEgress.
func hasEgressProvider(in source.Input) bool {
	return slices.ContainsFunc(in.Translator().Cluster.List(team.KindProviderNetwork, ""), func(o *team.Object) bool {
		spec, _ := o.Spec.(*team.ProviderNetworkSpec)
		return spec != nil && spec.PhysicalNetwork == model.NodeEgress || in.DB.Network(o.ID()).IsNodeEgress()
	})
}

// egressWasUsed reports whether a ProviderNetwork has been on the node egress. A new store does not know it, but Routers may show it.
func egressWasUsed(in source.Input) bool {
	if p := in.DB.Policy(); p != nil && p.NodeEgressUsed {
		return true
	}
	return slices.ContainsFunc(in.Translator().Cluster.List(team.KindRouter, ""), func(o *team.Object) bool {
		return o.Allocated.External.Address.IsLinkLocalUnicast()
	})
}

// missingEgress returns defaultEgress if it is needed, or nil. Only the first ever is open, because an earlier one may have had restrictions.
func missingEgress(in source.Input) *unstructured.Unstructured {
	if hasEgressProvider(in) || !slices.ContainsFunc(slices.Collect(in.DB.Nodes()), (*model.Node).HasNodeEgress) {
		return nil
	}
	k, selector := source.TeamKinds[defaultEgress.Kind], map[string]any{}
	if egressWasUsed(in) {
		selector["matchLabels"] = map[string]any{"kvnet.io/node-egress": "true"}
	}
	u := &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{
		"physicalNetwork": model.NodeEgress, "cidr": defaultEgressCIDR, "external": true, "namespaceSelector": selector,
	}}}
	u.SetGroupVersionKind(k.Resource.GroupVersion().WithKind(k.Name))
	u.SetName(defaultEgress.Name)
	return u
}

// createEgress creates the result of missingEgress.
func (t *teamReconciler) createEgress(ctx context.Context, u *unstructured.Unstructured) error {
	if u == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, definitionTimeout)
	defer cancel()
	_, err := t.client.Resource(source.TeamKinds[defaultEgress.Kind].Resource).Create(ctx, u, metav1.CreateOptions{FieldManager: "kvnet"})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("create %s: %w", defaultEgress, err)
	}
	return nil
}
