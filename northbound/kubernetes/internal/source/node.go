package source

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"kvnet/model"
	"kvnet/northbound/api"
)

// The annotations of nodes, as ONOS reads them.
const (
	dataIPAnnotation  = "sonaproject.github.io/data-ip"
	GatewayAnnotation = "sonaproject.github.io/gateway-config"
	PhysnetAnnotation = "sonaproject.github.io/physnet-config"
	// tunnelAnnotation replaces dataIPAnnotation in a fork of ONOS.
	tunnelAnnotation = "sonaproject.github.io/tunnel-config"
)

// rolePrefix begins the labels and the taints that say what a node is for.
const rolePrefix = "node-role.kubernetes.io/"

// criticalAddonsTaint reserves the control plane nodes of RKE2 and k3s.
const criticalAddonsTaint = "CriticalAddonsOnly"

// node is a node whose object is applied again and again.
type node struct {
	*api.Node
	// overIPv6 is the node with its IPv6 InternalIP. It is nil if it has none.
	overIPv6 *api.Node
	cordoned bool
}

// PreferIPv6 gives a Node with both families its IPv6 InternalIP.
func (o *Object) PreferIPv6() {
	if n, ok := o.Wanted.(node); ok && n.overIPv6 != nil {
		o.Wanted = node{Node: n.overIPv6, cordoned: n.cordoned}
	}
}

// Key implements wanted.
func (n node) Key() string { return *n.Hostname }

// Apply implements wanted.
func (n node) Apply(before model.Object) model.Object {
	out := n.Model()
	if old, ok := before.(*model.Node); ok && old != nil {
		out = new(*n.Update(old)) // which may be old itself
	}
	out.Cordoned = n.cordoned && out.IsGateway()
	return out
}

// nodeOf is the node that a Kubernetes node is. One that is kept for the control plane has no
// VMs and so no network, unless it is a gateway.
func nodeOf(m *metav1.ObjectMeta, raw []byte) (Wanted, error) {
	var o struct {
		Spec struct {
			Taints        []taint `json:"taints"`
			Unschedulable bool    `json:"unschedulable"`
		} `json:"spec"`
		Status struct {
			Addresses []struct{ Type, Address string } `json:"addresses"`
		} `json:"status"`
	}
	if err := json.Unmarshal(raw, &o); err != nil {
		return nil, err
	}
	n := &api.Node{Hostname: &m.Name, Type: new(string(model.NodeWorker))}
	if text, ok := m.Annotations[GatewayAnnotation]; ok {
		config, err := parseGatewayConfig(text)
		if err != nil {
			return nil, fmt.Errorf("annotation %s: %w", GatewayAnnotation, err)
		}
		n.GatewayBridgeName = &config.Bridge
		if config.RunVMs {
			n.EnableGateway = new(true)
		} else {
			n.Type = new(string(model.NodeGateway))
		}
	} else if forControlPlane(m.Labels, o.Spec.Taints) {
		return nil, nil
	}
	var ipv4, ipv6, last *string // of several, ONOS takes the last
	for _, a := range o.Status.Addresses {
		if a.Type != "InternalIP" {
			continue
		}
		last = &a.Address
		if ip, _ := netip.ParseAddr(a.Address); ip.Is4() { // an invalid one is reported if there is no other
			ipv4 = last
		} else if ip.Is6() {
			ipv6 = last
		}
	}
	n.ManagementIP = cmp.Or(ipv4, ipv6, last)
	if n.ManagementIP == nil {
		return nil, errors.New("status.addresses has no InternalIP")
	}
	if _, err := netip.ParseAddr(*n.ManagementIP); err != nil {
		return nil, fmt.Errorf("status.addresses: InternalIP %q is not an IP address", model.Shown(*n.ManagementIP))
	}
	dataIP, err := dataIPOf(m.Annotations)
	if err != nil {
		return nil, err
	}
	n.DataIP = cmp.Or(dataIP, n.ManagementIP)
	if text, ok := m.Annotations[PhysnetAnnotation]; ok {
		if n.PhysIntfs, err = physicalInterfaces(text); err != nil {
			return nil, fmt.Errorf("annotation %s: %w", PhysnetAnnotation, err)
		}
	}
	var faults model.Faults
	if n.Model().Validate(&faults); len(faults) > 0 {
		return nil, faults.Err()
	}
	if ipv6 == nil {
		return node{Node: n, cordoned: o.Spec.Unschedulable}, nil
	}
	overIPv6 := *n
	overIPv6.ManagementIP, overIPv6.DataIP = ipv6, cmp.Or(dataIP, ipv6)
	return node{n, &overIPv6, o.Spec.Unschedulable}, nil
}

// tunnelConfig is the value of tunnelAnnotation.
type tunnelConfig struct {
	IP string `json:"ip"`
}

// dataIPOf returns the tunnel endpoint that the annotations of a node name, or nil.
func dataIPOf(annotations map[string]string) (*string, error) {
	name := dataIPAnnotation
	ip, isSet := annotations[name]
	if text, ok := annotations[tunnelAnnotation]; ok {
		var config tunnelConfig
		if err := decodeJSON(text, &config); err != nil {
			return nil, fmt.Errorf("annotation %s: %w", tunnelAnnotation, err)
		}
		name, ip, isSet = tunnelAnnotation+": ip", config.IP, true
	}
	if !isSet {
		return nil, nil
	}
	if a, err := netip.ParseAddr(ip); err != nil || a.IsUnspecified() || a.IsMulticast() {
		return nil, fmt.Errorf("annotation %s: %q is not the IP address of a host", name, model.Shown(ip))
	}
	return &ip, nil
}

// GatewayConfig is the value of gatewayAnnotation.
type GatewayConfig struct {
	Bridge string `json:"gatewayBridgeName"`
	// RunVMs makes the node a combined one. ONOS does not have it.
	RunVMs bool `json:"runVMs,omitempty"`
}

func parseGatewayConfig(text string) (config GatewayConfig, err error) {
	if err := decodeJSON(text, &config); err != nil {
		return config, err
	}
	if config.Bridge == "" {
		return config, errors.New("gatewayBridgeName is missing")
	}
	return config, nil
}

// physnetConfig is an element of PhysnetAnnotation.
type physnetConfig struct {
	Network   *string `json:"network"`
	Interface *string `json:"interface"` // intf in REST
	Bridge    *string `json:"physBridgeId"`
}

func physicalInterfaces(text string) (out []api.PhysicalInterface, err error) {
	var config []physnetConfig
	if err := decodeJSON(text, &config); err != nil {
		return nil, err
	}
	for i, p := range config {
		if p.Network == nil || p.Interface == nil {
			return nil, fmt.Errorf("element %d needs network and interface", i)
		}
		out = append(out, api.PhysicalInterface{Network: p.Network, Intf: p.Interface, PhysBridge: p.Bridge})
	}
	return out, nil
}

type taint struct{ Key, Effect string }

// forControlPlane reports whether a node is labelled as one of the control plane, and a taint
// keeps VMs away from it.
func forControlPlane(labels map[string]string, taints []taint) bool {
	for label := range labels {
		role, ok := strings.CutPrefix(label, rolePrefix)
		if !ok || !strings.EqualFold(role, "master") && role != "control-plane" {
			continue
		}
		for _, t := range taints {
			if (t.Key == label || t.Key == criticalAddonsTaint) && (t.Effect == "NoSchedule" || t.Effect == "NoExecute") {
				return true
			}
		}
	}
	return false
}
