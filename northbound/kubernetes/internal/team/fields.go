package team

import (
	"cmp"
	"strings"
)

// fieldNames has the paths of REST, and their parts, that teams write differently.
var fieldNames = map[string]string{
	"dnses": "dnsServers", "gatewayIp": "gateway", "ipPool": "pool", "segmentId": "vlan", "phyIntfs": "uplinks",
	"internal": "networks", "external.ip": "externalAddress", "nexthop": "nextHop",
	"floatingIp": "externalAddress", "fixedIp": "address", "vmName": "vm",
	"rules": "ingress plus egress", "remoteIpPrefix": "cidr", "remoteGroupId": "securityGroup", "etherType": "ipFamilies",
	"portRangeMin": "port", "portRangeMax": "endPort",
}

// serviceFieldNames goes before fieldNames for a Service.
var serviceFieldNames = map[string]string{
	"rules": "ports", "members": "selector", "sourceRanges": "loadBalancerSourceRanges",
	"vip": "loadBalancerIP", "floatingIp": "loadBalancerIP", "vip6": "ipFamilies",
	"shareAddress": "annotation " + shareAnnotation, "preserveClientAddress": "annotation " + preserveAnnotation,
}

// FieldName returns the teams' name for a path of REST.
func FieldName(path string) string { return renamed(path, fieldNames) }

// FieldName returns the path at which the object has a field of its stored objects. paths is Result.Paths.
func (o *Object) FieldName(paths map[string]string, path string) string {
	switch spec := specOf[*ServiceSpec](o); {
	case spec == nil:
		return FieldName(renamed(path, paths))
	case path == "sourceRanges" && spec.rangesFromAnnotation:
		return "annotation " + sourceRangesAnnotation
	}
	return FieldName(renamed(path, serviceFieldNames))
}

// renamed replaces a whole path, or else each of its parts.
func renamed(path string, names map[string]string) string {
	parts := strings.Split(path, ".")
	for i, part := range parts {
		parts[i] = cmp.Or(names[part], part)
	}
	return cmp.Or(names[path], strings.Join(parts, "."))
}
