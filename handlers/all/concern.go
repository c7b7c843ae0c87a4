package all

import (
	"net/url"
	"strings"
	"sync"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// owner describes the owners of a feature's rules that exist for objects of one kind.
type owner struct {
	kind model.Kind
	// pattern is how their names continue after the handler's name. "=" stands for the
	// object's key, "*" for any part.
	pattern string
	// reported makes ObjectOf return the object, so that its status shows what the owner
	// waits for. The first such pattern that matches wins.
	reported bool
}

// ownersByHandler indexes the owners of all features by the name of their handler.
var ownersByHandler = sync.OnceValue(func() map[string][]owner {
	out := map[string][]owner{}
	for _, f := range features {
		out[f.rules().Name] = f.owners
	}
	return out
})

// OwnersOf returns a function that reports whether an owner exists for an object, or for a part of it.
func OwnersOf(kind model.Kind, key string) func(flow.Owner) bool {
	key = url.PathEscape(key)
	return func(o flow.Owner) bool {
		handler, name, _ := strings.Cut(string(o), "/")
		for _, x := range ownersByHandler()[handler] {
			if x.kind == kind && begins(name, x.pattern, key) {
				return true
			}
		}
		return false
	}
}

// CommonNamePart returns a part that the names of all owners of an object have.
func CommonNamePart(kind model.Kind, key string) string {
	if kind == model.KindFirewallPolicy {
		return "firewall" // all policies share their owners
	}
	return key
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
