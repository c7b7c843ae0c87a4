package team

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"

	"k8s.io/apimachinery/pkg/api/resource"

	"kvnet/model"
)

// Rate is a quantity of bits per second, such as 500k, 100M or 2.5G. "0" means no limit.
//
// +kubebuilder:validation:MaxLength=24
// +kubebuilder:validation:Pattern=`^[0-9]{1,13}([.][0-9]{1,6})?([kMGT]|[KMGT]i)?$`
type Rate string

// ratePattern has no exponents, with which a short quantity takes long to parse.
var ratePattern = regexp.MustCompile(`^[0-9]{1,13}([.][0-9]{1,6})?([kMGT]|[KMGT]i)?$`)

// kbps returns the rate rounded up, or nil if it is empty.
func (r Rate) kbps(field string) (*int32, error) {
	if r == "" {
		return nil, nil
	}
	if !ratePattern.MatchString(string(r)) {
		return nil, fmt.Errorf("%s %q is not a quantity of bits per second, such as 500k, 100M or 2.5G", field, model.Shown(string(r)))
	}
	q, err := resource.ParseQuantity(string(r))
	if err != nil || !q.IsZero() && (q.CmpInt64(1000) < 0 || q.CmpInt64(model.MaxKbps*1000) > 0) {
		return nil, fmt.Errorf("%s %s is not from 1k to 1T bits per second, or 0 for no limit", field, r)
	}
	return new(int32(q.ScaledValue(resource.Kilo))), nil
}

// Bandwidth has a limit for each direction.
type Bandwidth struct {
	// Bits per second towards a VM or a router, from 1k to 1T.
	Ingress Rate `json:"ingress"`
	// Bits per second from a VM or a router, from 1k to 1T.
	Egress Rate `json:"egress"`
}

// limits returns what is stored for b, which has the given name in its spec.
func (b Bandwidth) limits(field string) (model.Bandwidth, error) {
	ingress, ingressErr := b.Ingress.kbps(field + ".ingress")
	egress, egressErr := b.Egress.kbps(field + ".egress")
	return model.Bandwidth{IngressKbps: ingress, EgressKbps: egress}, cmp.Or(ingressErr, egressErr)
}

func (b Bandwidth) validate(field string) error {
	_, err := b.limits(field)
	return err
}

// ReadBandwidth reads a Bandwidth that no schema has checked.
func ReadBandwidth(field string, raw json.RawMessage) (model.Bandwidth, error) {
	var rates map[string]Rate
	if json.Unmarshal(raw, &rates) != nil {
		return model.Bandwidth{}, fmt.Errorf(`%s is not an object of texts, such as {"ingress":"100M","egress":"50M"}`, field)
	}
	b := Bandwidth{rates["ingress"], rates["egress"]}
	delete(rates, "ingress")
	if delete(rates, "egress"); len(rates) > 0 {
		return model.Bandwidth{}, fmt.Errorf("%s has other fields than ingress and egress", field)
	}
	return b.limits(field)
}

// BandwidthStatus has the limits in force.
type BandwidthStatus struct {
	// Bits per second from the external network. Absent: there is no limit.
	Ingress *Rate `json:"ingress"`
	// Bits per second to the external network. Absent: there is no limit.
	Egress *Rate `json:"egress"`
}

func bandwidthStatus(rates model.Rates) *BandwidthStatus {
	rate := func(kbps model.Kbps) *Rate {
		if kbps == 0 {
			return nil
		}
		return new(Rate(resource.NewScaledQuantity(int64(kbps), resource.Kilo).String()))
	}
	return orNil(BandwidthStatus{rate(rates.Ingress), rate(rates.Egress)})
}

// ceiling returns the limits that an external network sets for each router. While they cannot be read, a router
// keeps those that it has there, and no other joins.
func (t Translator) ceiling(provider Ref, old *model.Router) (model.Bandwidth, *model.Problem) {
	if spec := specOf[*ProviderNetworkSpec](t.Cluster.Get(provider)); spec != nil {
		if limits, err := spec.RouterBandwidth.limits("routerBandwidth"); err == nil {
			return limits, nil
		}
	}
	if externalOf(old) == provider.ID() {
		return old.Bandwidth, nil
	}
	return model.Bandwidth{}, problem(model.CodeWaiting, "a valid routerBandwidth of %s", provider)
}
