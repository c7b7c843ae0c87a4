package all

import (
	"net/url"
	"strings"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// ownerPatterns are the beginnings of the owners that exist for an object, by its kind. "=" stands
// for the object's key, "*" for any part.
var ownerPatterns = map[model.Kind][]string{
	model.KindRouter:        {"snat/=", "routing/=", "routerarp/=", "network/="},
	model.KindLoadBalancer:  {"lb/=", "health/=", "securitygroup/check/="},
	model.KindFloatingIP:    {"fip/=", "lb/*/fip/="},
	model.KindSecurityGroup: {"securitygroup/group/="},
	model.KindNetwork:       {"network/*/=", "tenant/network/=", "guard/network/=", "securitygroup/network/="},
	model.KindNode:          {"pipeline/=", "dhcp/=", "liveness/=", "guard/node/=", "securitygroup/node/=", "tenant/network/*/="},
	model.KindPort: {"snat/*/port/=", "routing/*/port/=", "tenant/port/=", "moving/port/=", "guard/port/=",
		"securitygroup/port/=", "securitygroup/member/="},
}

// OwnersOf returns a function that reports whether an owner exists for an object, or for a part of it.
func OwnersOf(kind model.Kind, key string) func(flow.Owner) bool {
	key = url.PathEscape(key)
	return func(o flow.Owner) bool {
		for _, pattern := range ownerPatterns[kind] {
			if begins(string(o), pattern, key) {
				return true
			}
		}
		return false
	}
}

func begins(owner, pattern, key string) bool {
	for want := range strings.SplitSeq(pattern, "/") {
		var part string
		part, owner, _ = strings.Cut(owner, "/")
		if want == "=" && part != key || want != "=" && want != "*" && part != want {
			return false
		}
	}
	return true
}
