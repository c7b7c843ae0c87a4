package team

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"kvnet/model"
	"kvnet/northbound/diagnosis"
)

// EVPNInstanceSpec is the spec of an EVPNInstance.
type EVPNInstanceSpec struct {
	// The namespace that may use the VNI. Its oldest Network or Router that names this instance has it.
	// +required
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`
	Namespace string `json:"namespace"`
	// The VNI: of layer 2 for a Network, and of layer 3 for a Router.
	// +required
	// +kubebuilder:validation:Format=int32
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=8388607
	VNI uint32 `json:"vni"`
	// The route targets that are exported and imported, such as "64500:10100". At most 16. By default ASN:VNI is exported, and any that ends in the VNI is imported.
	// +kubebuilder:validation:MaxItems=16
	// +kubebuilder:validation:items:MaxLength=21
	// +kubebuilder:validation:items:Pattern=`^[0-9]+(\.[0-9]+\.[0-9]+\.[0-9]+)?:[0-9]+$`
	RouteTargets []string `json:"routeTargets"`
	// For a Router: the prefixes, inside which its Networks take part in the VRF. At most 256. Defaults to none.
	// +kubebuilder:validation:MaxItems=256
	// +kubebuilder:validation:items:Type=string
	// +kubebuilder:validation:items:MaxLength=49
	// +kubebuilder:validation:items:XValidation:rule="isCIDR(self) && cidr(self) in [cidr(self).masked()]",message="must be a prefix without host bits, such as 10.10.0.0/16; write one address with /32 or /128"
	RoutedPrefixes []netip.Prefix `json:"routedPrefixes"`
}

// RouterEVPN puts a Router into an IP-VRF.
type RouterEVPN struct {
	// An EVPNInstance of this namespace.
	// +required
	Instance objectName `json:"instance"`
	// The IPv4 and IPv6 prefixes of the VRF. Nothing else is sent to it, or accepted from it, and packets for them never leave by SNAT.
	// +required
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=256
	// +kubebuilder:validation:items:Type=string
	// +kubebuilder:validation:items:MaxLength=49
	// +kubebuilder:validation:items:XValidation:rule="isCIDR(self) && cidr(self) in [cidr(self).masked()]",message="must be a prefix without host bits, such as 10.77.0.0/16; write one address with /32 or /128"
	CIDRs []netip.Prefix `json:"cidrs"`
}

// ParseEVPNInstance reads the JSON of an EVPNInstance. The spec is nil with an error, so an invalid one grants nothing.
func ParseEVPNInstance(raw []byte) (*EVPNInstanceSpec, error) {
	var object struct {
		Spec EVPNInstanceSpec `json:"spec"`
	}
	if err := json.Unmarshal(raw, &object); err != nil {
		return nil, fmt.Errorf("spec: %w", err)
	}
	var faults model.Faults
	s := &object.Spec
	(&model.EVPN{VNI: s.VNI, RouteTargets: s.RouteTargets, RoutedPrefixes: s.RoutedPrefixes}).Validate("", &faults)
	if err := faults.Err(); err != nil {
		return nil, err
	}
	return s, nil
}

// requestedEVPN returns the settings of a spec before anything is granted, or nil.
func requestedEVPN(spec Spec) *model.EVPN {
	switch s := spec.(type) {
	case *NetworkSpec:
		if s.EVPN != "" {
			return &model.EVPN{Instance: s.EVPN}
		}
	case *RouterSpec:
		if s.EVPN != nil {
			return &model.EVPN{Instance: s.EVPN.Instance, CIDRs: s.EVPN.CIDRs}
		}
	}
	return nil
}

func (s *NetworkSpec) validateEVPN() error {
	switch {
	case s.EVPN == "" && s.IPv6Mode == model.ModeExternal:
		return errors.New("ipv6Mode External needs evpn, because only a router outside the cluster could advertise the prefix")
	case s.EVPN == "":
	case s.NamespaceSelector.compiled != nil:
		return errors.New("evpn excludes namespaceSelector, because the VNI is granted to one namespace")
	case s.Pool == Pool{} && s.IPv4Mode != IPv4External:
		return errors.New("evpn needs a pool or ipv4Mode External, or both sides would allocate the same addresses")
	}
	return nil
}

// storedOf returns the network or router that is stored for an object, or nil.
func (t Translator) storedOf(ref Ref) model.Object {
	keys := ref.Keys()
	if o := t.DB.Get(keys[len(keys)-1].Kind, ref.ID()); ref.Owns(o) {
		return o
	}
	return nil
}

// instanceOf returns the name of the EVPNInstance that a Network or Router asks for. An invalid one asks for what is stored.
func (t Translator) instanceOf(o *Object) string {
	requested := requestedEVPN(o.Spec)
	if o.Err != nil {
		requested = model.EVPNOf(t.storedOf(o.Ref))
	}
	return cmp.Or(requested, &model.EVPN{}).Instance
}

// grant returns the requested settings of an object with what its instance grants, or without a VNI and why. The reason tells
// nothing of another namespace.
func (t Translator) grant(ref Ref, requested *model.EVPN) (granted *model.EVPN, why string) {
	name := requested.Instance
	granted = &model.EVPN{Instance: name, CIDRs: requested.CIDRs}
	instance, listed := t.Cluster.EVPNInstance(name)
	if !listed {
		if had := model.EVPNOf(t.storedOf(ref)); had != nil && had.Instance == name {
			granted.VNI, granted.RouteTargets, granted.RoutedPrefixes = had.VNI, had.RouteTargets, had.RoutedPrefixes
		}
		if granted.HasVNI() {
			return granted, ""
		}
		return granted, "kvnet cannot list EVPNInstances"
	}
	if instance == nil || instance.Namespace != ref.Namespace {
		return granted, "it does not exist, is invalid, or is for another namespace"
	}
	if why := t.whyTaken(ref, name, instance.VNI); why != "" {
		return granted, why
	}
	if ref.Kind == KindRouter {
		if len(instance.RoutedPrefixes) == 0 {
			return granted, "it has no routedPrefixes, which a Router needs"
		}
		granted.RoutedPrefixes = instance.RoutedPrefixes
	}
	granted.VNI, granted.RouteTargets = instance.VNI, append([]string(nil), instance.RouteTargets...)
	return granted, ""
}

func (t Translator) whyTaken(ref Ref, instance string, vni uint32) string {
	users := slices.Concat(t.Cluster.List(KindNetwork, ref.Namespace), t.Cluster.List(KindRouter, ref.Namespace))
	users = slices.DeleteFunc(users, func(o *Object) bool { return t.instanceOf(o) != instance })
	if len(users) > 0 {
		if oldest := slices.MinFunc(users, compareAge); oldest.Ref != ref {
			return fmt.Sprintf("the older %s has it", oldest.Ref)
		}
	}
	own := t.storedOf(ref)
	holder := t.DB.HolderOfVNI(vni)
	if n := t.DB.NetworkBySegment(vni); holder == nil && n != nil {
		holder = n
	}
	if holder != nil && (own == nil || model.RefOf(holder) != model.RefOf(own)) {
		return "another object has its VNI"
	}
	return ""
}

// evpn returns the settings to store for an object, or nil.
func (t Translator) evpn(r *Result, o *Object) *model.EVPN {
	requested := requestedEVPN(o.Spec)
	if requested == nil {
		return nil
	}
	granted, why := t.grant(o.Ref, requested)
	if why != "" {
		r.Warnings.Add(diagnosis.EVPNNotGranted, "evpn has no effect, because EVPNInstance %s is not granted: %s", requested.Instance, why)
	}
	return granted
}

// Regranted returns a copy of an object's stored network or router with what its instance grants now. It returns nil if
// that has no instance.
func (t Translator) Regranted(ref Ref) (old, next model.Object) {
	switch o := t.storedOf(ref).(type) {
	case *model.Network:
		if n := *o; o.EVPN != nil {
			n.EVPN, _ = t.grant(ref, o.EVPN)
			return o, &n
		}
	case *model.Router:
		if r := *o; o.EVPN != nil {
			r.EVPN, _ = t.grant(ref, o.EVPN)
			return o, &r
		}
	}
	return nil, nil
}
