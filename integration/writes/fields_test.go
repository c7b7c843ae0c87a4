package writes

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"kvnet/integration/internal/restfields"
	"kvnet/internal/test/rulefields"
	"kvnet/model"
)

func TestEveryKindAndFieldOfRESTIsDrawn(t *testing.T) {
	d := &drawer{Rand: rand.New(rand.NewPCG(1, 0)), site: site{}}
	drawn := rulefields.Drawn{}
	kinds := map[model.Kind]bool{
		model.KindNode:      true, // no tenant writes one, and its routes accept what ONOS's do
		model.KindAPIConfig: true, // it holds no value
	}
	for range 300 {
		d.site = d.site.with(d.externalNetwork("outside"), d.externalNetwork("partner"))
		o := d.object(pick(d, tenants...))
		d.site = d.site.with(o)
		for _, o := range []model.Object{o, get[*model.Network](d.site, "outside")} {
			if !isAllocated(addressOf(o)) {
				restfields.Add(t, drawn, string(o.Kind()), bodyOf(o))
				kinds[o.Kind()] = true
			}
		}
	}
	for _, kind := range model.WantedKinds {
		if !kinds[kind] {
			t.Errorf("no %s is drawn", kind)
		}
	}
	restfields.Check(t, drawn, map[string]string{
		"Network.EVPN.CIDRs":          "only a router has it",
		"Network.EVPN.RoutedPrefixes": "only a router has it",
		"Network.Plain":               "it cannot be changed, and such a network has no addresses",
	})
}

func TestEveryKindAndFieldOfTeamsIsDrawn(t *testing.T) {
	const ofAdministrator = "teams do not compete for a VNI, which is granted to one; REST's objects are drawn with VNIs"
	exempt := map[string]string{
		"Network.plain":                "it is immutable, and such a network has no addresses",
		"Network.cidr6From":            "it allocates a prefix, which no spec can request",
		"ProviderNetwork.vlan":         "it is immutable; REST's networks are drawn with and without one",
		"ProviderNetwork.floatingPool": "its addresses are outside the prefix on which the objects collide; REST's networks are drawn with one",
		"Network.evpn":                 ofAdministrator,
		"Router.evpn":                  ofAdministrator,
		"EVPNInstance.namespace":       ofAdministrator,
		"EVPNInstance.vni":             ofAdministrator,
		"EVPNInstance.routeTargets":    ofAdministrator,
		"EVPNInstance.routedPrefixes":  ofAdministrator,
		"FloatingIP.address":           "it names the target that vm names",
	}
	drawn := map[string]bool{}
	d := &drawer{Rand: rand.New(rand.NewPCG(1, 0))}
	for _, m := range manifests() {
		for _, r := range m.requests {
			r.value = r.draw(d)
		}
		for _, option := range m.options {
			o, err := m.render(option)
			must(t, err)
			for field := range o.Object["spec"].(map[string]any) {
				drawn[o.GetKind()+"."+field] = true
			}
		}
	}
	files, err := filepath.Glob("../../deploy/crds/kvnet.io_*.yaml")
	must(t, err)
	for _, file := range files {
		for _, field := range specFields(t, file) {
			if drawn[field] == (exempt[field] != "") {
				t.Errorf("%s must be either drawn or exempt", field)
			}
			delete(exempt, field)
		}
	}
	for field := range exempt {
		t.Errorf("%s is exempt, but no CRD has it", field)
	}
}

// specFields returns KIND.FIELD for each field of the spec in a CRD.
func specFields(t *testing.T, file string) (fields []string) {
	text, err := os.ReadFile(file)
	must(t, err)
	var crd struct {
		Spec struct {
			Names    struct{ Kind string }
			Versions []map[string]any
		}
	}
	must(t, yaml.Unmarshal(text, &crd))
	properties, _, err := unstructured.NestedMap(crd.Spec.Versions[0], "schema", "openAPIV3Schema", "properties", "spec", "properties")
	must(t, err)
	for name := range properties {
		fields = append(fields, crd.Spec.Names.Kind+"."+name)
	}
	return fields
}
