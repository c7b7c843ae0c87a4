package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/team"
)

// defaultEgress is the ProviderNetwork that kvnet creates when nodes have model.NodeEgress and no ProviderNetwork uses it.
// A chart cannot, because it installs the CRD at the same time.
var defaultEgress = team.Ref{Kind: team.KindProviderNetwork, Name: "node-egress"}

// defaultEgressCIDR has room for the most routers, and avoids the link-local addresses of clouds and other CNIs.
const defaultEgressCIDR = "169.254.192.0/18"

// egressProviders returns the ProviderNetworks on model.NodeEgress.
func (t *teams) egressProviders() (out []subject) {
	for _, o := range (teamCluster{t.mirror}).List(team.KindProviderNetwork, "") {
		spec, _ := o.Spec.(*team.ProviderNetworkSpec)
		if spec != nil && spec.PhysicalNetwork == model.NodeEgress || t.db.Snapshot().Network(o.ID()).IsNodeEgress() {
			out = append(out, teamSubject(o.Ref))
		}
	}
	return out
}

// removeProvider removes the network of a ProviderNetwork that is gone, but not before the store knows that the node egress was in use.
func (t *teams) removeProvider(ctx context.Context, ref team.Ref) error {
	if db := t.db.Snapshot(); db.Network(ref.ID()).IsNodeEgress() && db.Policy() != nil && !db.Policy().NodeEgressUsed {
		return errors.New("the leader has yet to record that the node egress was in use")
	}
	err := t.remove(ctx, ref)
	if ref == defaultEgress {
		err = errors.Join(err, t.offerEgress(ctx))
	}
	return err
}

// egressWasUsed reports whether a ProviderNetwork has been on the node egress. A new store does not know it, but Routers may show it.
func (t *teams) egressWasUsed() bool {
	if p := t.db.Snapshot().Policy(); p != nil && p.NodeEgressUsed {
		return true
	}
	return slices.ContainsFunc(teamCluster{t.mirror}.List(team.KindRouter, ""), func(o *team.Object) bool {
		return o.Allocated.External.Address.IsLinkLocalUnicast()
	})
}

// offerEgress creates defaultEgress if it is needed. Only the first ever is open, because an earlier one may have had restrictions.
func (t *teams) offerEgress(ctx context.Context) error {
	if len(t.egressProviders()) > 0 || !slices.ContainsFunc(slices.Collect(t.db.Snapshot().Nodes()), (*model.Node).HasNodeEgress) {
		return nil
	}
	k, selector := teamKinds[defaultEgress.Kind], map[string]any{}
	if t.egressWasUsed() {
		selector["matchLabels"] = map[string]any{"kvnet.io/node-egress": "true"}
	}
	u := &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{
		"physicalNetwork": model.NodeEgress, "cidr": defaultEgressCIDR, "external": true, "namespaceSelector": selector,
	}}}
	u.SetGroupVersionKind(k.resource.GroupVersion().WithKind(k.name))
	u.SetName(defaultEgress.Name)
	ctx, cancel := context.WithTimeout(ctx, definitionTimeout)
	defer cancel()
	_, err := t.client.Resource(k.resource).Create(ctx, u, metav1.CreateOptions{FieldManager: "kvnet"})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("create %s: %w", defaultEgress, err)
	}
	return nil
}

// readNodePrefixes returns the IPv4 addresses of a Node and of its pods.
func readNodePrefixes(raw []byte) (out []netip.Prefix) {
	var node struct {
		Spec   struct{ PodCIDRs []string }
		Status struct{ Addresses []struct{ Address string } }
	}
	_ = json.Unmarshal(raw, &node) // nodeOf reports that
	for _, a := range node.Status.Addresses {
		node.Spec.PodCIDRs = append(node.Spec.PodCIDRs, a.Address+"/32")
	}
	for _, text := range node.Spec.PodCIDRs {
		if p, err := netip.ParsePrefix(text); err == nil && p.Addr().Is4() {
			out = append(out, p.Masked())
		}
	}
	return out
}

func (c teamCluster) Prefixes() (out []netip.Prefix) {
	for _, o := range c.objects[nodes].in("") {
		out = append(out, o.prefixes...)
	}
	slices.SortFunc(out, netip.Prefix.Compare)
	return slices.Compact(out)
}
