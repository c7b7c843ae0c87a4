package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"

	"kvnet/northbound/kubernetes/internal/source"
)

// NodeRole makes some nodes gateways or gives them uplinks, in place of ONOS's annotations.
type NodeRole struct {
	// Nodes and NodeSelector select nodes by name and by labels. An empty one selects all.
	Nodes        []string          `json:"nodes,omitempty"`
	NodeSelector map[string]string `json:"nodeSelector,omitempty"`
	// Gateway is the physical network through which the nodes reach the outside; empty: they are workers.
	Gateway string `json:"gateway,omitempty"`
	// RunVMs makes the gateways workers too.
	RunVMs bool `json:"runVMs,omitempty"`
	// Uplinks are interface names by physical network.
	Uplinks map[string]string `json:"uplinks,omitempty"`
}

// NodeRoles are applied in order, and a later one wins.
type NodeRoles []NodeRole

// maxInterfaceName is Linux's limit for the name of an interface.
const maxInterfaceName = 15

// ParseNodeRoles reads a JSON or YAML list of roles. The empty text has none.
func ParseNodeRoles(text string) (NodeRoles, error) {
	var roles NodeRoles
	if err := yaml.UnmarshalStrict([]byte(text), &roles); err != nil {
		return nil, fmt.Errorf("not a list of {nodes, nodeSelector, gateway, runVMs, uplinks}: %w", err)
	}
	for i, r := range roles {
		if err := r.validate(); err != nil {
			return nil, fmt.Errorf("[%d].%w", i, err)
		}
	}
	return roles, nil
}

func (r NodeRole) validate() error {
	if _, err := labels.ValidatedSelectorFromSet(r.NodeSelector); err != nil {
		return fmt.Errorf("nodeSelector: %w", err)
	}
	if r.Gateway != "" && r.Uplinks[r.Gateway] == "" {
		return fmt.Errorf("gateway: uplinks has no interface for the physical network %q", r.Gateway)
	}
	if r.RunVMs && r.Gateway == "" {
		return errors.New("runVMs: has no effect without gateway, because other nodes run VMs anyway")
	}
	used := map[string]bool{}
	for _, network := range slices.Sorted(maps.Keys(r.Uplinks)) {
		switch name := r.Uplinks[network]; {
		case network == "" || name == "" || len(name) > maxInterfaceName:
			return fmt.Errorf("uplinks: %q: %q is not a physical network with an interface name of 1 to %d bytes", network, name, maxInterfaceName)
		case used[name]:
			return fmt.Errorf("uplinks: interface %s is in two physical networks", name)
		default:
			used[name] = true
		}
	}
	return nil
}

func (r NodeRole) selects(node metav1.Object) bool {
	return (len(r.Nodes) == 0 || slices.Contains(r.Nodes, node.GetName())) && labels.SelectorFromSet(r.NodeSelector).Matches(labels.Set(node.GetLabels()))
}

// annotate adds the annotations that the roles stand for to a Node in memory, unless it has them.
func (roles NodeRoles) annotate(node metav1.Object) error {
	gateway, uplinks := source.GatewayConfig{}, map[string]string{}
	for _, r := range roles {
		if !r.selects(node) {
			continue
		}
		if r.Gateway != "" {
			gateway = source.GatewayConfig{Bridge: r.Gateway, RunVMs: r.RunVMs}
		}
		for network, name := range r.Uplinks {
			maps.DeleteFunc(uplinks, func(_, other string) bool { return other == name }) // an interface is in one bridge
			uplinks[network] = name
		}
	}
	var list []map[string]string
	for _, network := range slices.Sorted(maps.Keys(uplinks)) {
		list = append(list, map[string]string{"network": network, "interface": uplinks[network]})
	}
	annotations := map[string]string{}
	if len(list) > 0 {
		text, err := json.Marshal(list)
		if err != nil {
			return err
		}
		annotations[source.PhysnetAnnotation] = string(text)
	}
	if gateway.Bridge != "" {
		text, err := json.Marshal(gateway)
		if err != nil {
			return err
		}
		annotations[source.GatewayAnnotation] = string(text)
	}
	maps.Copy(annotations, node.GetAnnotations())
	node.SetAnnotations(annotations)
	return nil
}
