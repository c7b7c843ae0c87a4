package all

import (
	"net/url"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// ObjectOf returns the router, load balancer or floating IP whose rules an owner wants. part names
// the VM or the member of it that the owner exists for; empty: all of it. Owners of other objects
// give no kind.
func ObjectOf(o flow.Owner) (kind model.Kind, key, part string) {
	handler, name, _ := strings.Cut(string(o), "/")
	for _, x := range ownersByHandler()[handler] {
		if !x.reported {
			continue
		}
		parts, _ := desired.OwnerParts(handler, o)
		at := slices.Index(strings.Split(x.pattern, "/"), "=")
		if at >= len(parts) || !begins(name, x.pattern, url.PathEscape(parts[at])) {
			continue
		}
		if at+2 < len(parts) && parts[at+2] != handlers.IPv6Owner { // KEY/port/MAC, KEY/member/IP
			part = parts[at+2]
		}
		return x.kind, parts[at], part
	}
	return "", "", ""
}

// SubjectOf is ObjectOf for the owners of ports and networks. It is zero for all others.
func SubjectOf(o flow.Owner) model.Ref {
	if kind, _, _ := ObjectOf(o); kind != "" {
		return model.Ref{}
	}
	handler, name, _ := strings.Cut(string(o), "/")
	parts, _ := desired.OwnerParts(handler, o)
	for _, x := range ownersByHandler()[handler] {
		at := slices.Index(strings.Split(x.pattern, "/"), "=")
		if (x.kind == model.KindPort || x.kind == model.KindNetwork) && at < len(parts) && begins(name, x.pattern, url.PathEscape(parts[at])) {
			return model.Ref{Kind: x.kind, Key: parts[at]}
		}
	}
	return model.Ref{}
}
