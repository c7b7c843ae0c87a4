package doctest

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// schema is what Swagger, the CRDs and the chart's schema have in common.
type schema struct {
	Ref               string   `yaml:"$ref"`
	AllOf             []schema `yaml:"allOf"`
	ReadOnly          bool     `yaml:"readOnly"`
	Type, Description string
	Items             *schema
	Properties        map[string]schema
	Required, Enum    []string
	Definitions       definitions
}

type definitions map[string]schema

func (d definitions) resolve(s schema) schema {
	switch {
	case len(s.AllOf) > 0:
		return d.resolve(s.AllOf[0])
	case s.Ref != "":
		return d[path.Base(s.Ref)]
	}
	return s
}

func (d definitions) typeName(s schema) string {
	s = d.resolve(s)
	switch {
	case s.Items != nil:
		return "list of " + d.typeName(*s.Items)
	case isRange(s):
		return "range with `start` and `end`"
	case len(s.Enum) > 0:
		return code(strings.Join(s.Enum, "`, `"))
	}
	return cmp.Or(s.Type, "string")
}

func isRange(s schema) bool {
	return slices.Equal(slices.Sorted(maps.Keys(s.Properties)), []string{"end", "start"})
}

type field struct{ path, typeName, meaning string }

// fields lists the fields below a schema. Ranges, Kubernetes' own structures, and those that are only read, get one entry.
func (d definitions) fields(prefix string, s schema) (out []field) {
	s = d.resolve(s)
	if s.Items != nil {
		return d.fields(prefix, *s.Items)
	}
	if isRange(s) {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		child := s.Properties[name]
		f := field{prefix + name, d.typeName(child), strings.ReplaceAll(child.Description, "ONOS has no such field.", "")}
		if slices.Contains(s.Required, name) && !strings.HasPrefix(prefix, "status.") {
			f.typeName += ", required"
		}
		out = append(out, f)
		if !child.ReadOnly && name != "conditions" && !strings.HasSuffix(name, "Selector") {
			out = append(out, d.fields(f.path+".", child)...)
		}
	}
	return out
}

// restKinds are the Swagger definitions, with their names in files.
var restKinds = []struct{ definition, name string }{
	{"KubevirtNetwork", "network"}, {"KubevirtPort", "port"}, {"KubevirtRouter", "router"}, {"KubevirtFloatingIp", "floating-ip"},
	{"KubevirtSecurityGroup", "security-group"}, {"KubevirtLoadBalancer", "loadbalancer"}, {"KubevirtNode", "node"}, {"KubevirtApiConfig", "api-config"},
	{"FirewallPolicy", "firewall-policy"},
}

// teamKind pairs a CRD with its Swagger definition. renamed has the REST name of each field of the spec that has
// another one there, or "" for none. A key is a field's last name.
type teamKind struct {
	plural, definition string
	renamed            map[string]string
}

var networkNames = map[string]string{
	"gateway": "gatewayIp", "pool": "ipPool", "dnsServers": "dnses", "ingress": "ingressKbps", "egress": "egressKbps", "vlan": "segmentId",
	"cidr6From": "", "grantedAddresses": "", "ipv4Mode": "", "namespaceSelector": "", "external": "", "routerBandwidth": "", "evpn": "",
}

var teamKinds = []teamKind{
	{"networks", "KubevirtNetwork", networkNames},
	{"providernetworks", "KubevirtNetwork", networkNames},
	{"routers", "KubevirtRouter", map[string]string{"networks": "internal", "external": "external.network", "externalAddress": "external.ip", "nextHop": "nexthop", "namespace": "", "instance": ""}},
	{"floatingips", "KubevirtFloatingIp", map[string]string{"vm": "vmName", "address": "fixedIp", "externalAddress": "floatingIp", "network": ""}},
	{"securitygroups", "KubevirtSecurityGroup", map[string]string{
		"ingress": "rules", "egress": "rules", "port": "portRangeMin", "endPort": "portRangeMax", "cidr": "remoteIpPrefix",
		"securityGroup": "remoteGroupId", "ipFamilies": "rules.etherType", "network": "", "vmSelector": "", "namespaceSelector": "",
	}},
	{"firewallpolicies", "FirewallPolicy", map[string]string{
		"ingress": "rules", "egress": "rules", "port": "portRangeMin", "endPort": "portRangeMax", "cidr": "remoteIpPrefix",
		"cidrs": "", "namespaceSelector": "", "vmSelector": "", "sameNamespace": "",
	}},
	{plural: "evpninstances", renamed: map[string]string{"namespace": "", "vni": "", "routeTargets": "", "routedPrefixes": ""}},
	{plural: "ports"},
	{plural: "availablenetworks"},
}

func (k teamKind) restName(specPath string) string {
	steps := strings.Split(specPath, ".")
	for i, step := range steps {
		if name, ok := k.renamed[step]; ok {
			steps[i] = name
		}
	}
	if slices.Contains(steps, "") {
		return ""
	}
	return strings.Join(steps, ".")
}

func (k teamKind) read(t *testing.T) (name string, root schema) {
	var crd struct {
		Spec struct {
			Names    struct{ Kind string }
			Versions []struct{ Schema map[string]schema }
		}
	}
	decode(t, "deploy/crds/kvnet.io_"+k.plural+".yaml", &crd)
	return crd.Spec.Names.Kind, crd.Spec.Versions[0].Schema["openAPIV3Schema"]
}

const teamIntro = `# Fields of the teams' kinds

These are the fields of each kind's spec, and then of its status. The second column has the name in [REST and files](rest-fields.md).
See also the fields of [Services](load-balancers.md#services), and the [annotations of VMs](teams.md#the-annotation-interfaces).
`

const restIntro = `# Fields of REST and files

[REST](rest.md), [files](files.md) and [ONOS-style objects](kubernetes-onos.md) share these fields. Files have [defaults](files.md#defaults) for many
that REST requires. The second column has the name in the spec of the [teams' kind](kubernetes-fields.md).
`

// inheritedNote names the fields of a ProviderNetwork that the table of Network has described already.
func inheritedNote(spec, ofNetwork []field) string {
	var names []string
	for _, f := range spec {
		if slices.Contains(ofNetwork, f) && !strings.Contains(f.path, ".") {
			names = append(names, code(f.path))
		}
	}
	return "It has the status of a [Network](#network), and these of its fields: " + strings.Join(names, ", ") + ". The others are:\n\n"
}

func TestGeneratedFields(t *testing.T) {
	d := definitions{}
	for _, name := range []string{"openapi/kvnet.json", "openapi/kubevirtnetworking.json", "openapi/kubevirtnode.json"} {
		var document schema
		decode(t, name, &document)
		maps.Copy(d, document.Definitions)
	}

	teamNames := map[[2]string][]string{} // by definition and REST name
	page := generatedNote + teamIntro
	var networkFields []field
	for _, k := range teamKinds {
		name, root := k.read(t)
		spec := d.fields("", root.Properties["spec"])
		status := d.fields("status.", root.Properties["status"])
		page += "\n## " + name + "\n\n"
		var inherited []field
		switch name {
		case "Network":
			networkFields = slices.Concat(spec, status)
		case "ProviderNetwork":
			inherited = networkFields
			page += inheritedNote(spec, inherited)
		}
		page += "| Field | In REST | Type | Meaning |\n|---|---|---|---|\n"
		for _, f := range spec {
			rest := k.restName(f.path)
			if rest != "" && !slices.ContainsFunc(d.fields("", d[k.definition]), func(r field) bool { return r.path == rest }) {
				t.Errorf("%s has no field %s: give %s of %s its REST name in teamKinds", k.definition, rest, f.path, name)
			}
			key := [2]string{k.definition, rest}
			teamNames[key] = append(teamNames[key], code(f.path))
			if !slices.Contains(inherited, f) {
				page += tableRow(code(f.path), code(rest), f.typeName, f.meaning)
			}
		}
		for _, f := range status {
			if !slices.Contains(inherited, f) {
				page += tableRow(code(f.path), "", f.typeName, f.meaning)
			}
		}
	}
	checkGenerated(t, "docs/reference/kubernetes-fields.md", page)

	page = generatedNote + restIntro
	for _, k := range restKinds {
		page += "\n## " + k.name + "\n\n| Field | For teams | Type | Meaning |\n|---|---|---|---|\n"
		for _, f := range d.fields("", d[k.definition]) {
			names := slices.Compact(teamNames[[2]string{k.definition, f.path}])
			page += tableRow(code(f.path), strings.Join(names, ", "), f.typeName, f.meaning)
		}
	}
	checkGenerated(t, "docs/reference/rest-fields.md", page)
}
