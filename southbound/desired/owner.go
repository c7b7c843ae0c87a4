package desired

import (
	"net/url"
	"strings"

	"kvnet/southbound/flow"
)

// OwnerOf makes the name of an owner: the handler's name and what the owner
// exists for, parted by "/". Names of objects may hold any character, so each
// part is escaped like a segment of a URL's path.
func OwnerOf(handler string, parts ...string) flow.Owner {
	names := make([]string, 0, 8) // on the stack
	names = append(names, handler)
	for _, p := range parts {
		names = append(names, url.PathEscape(p))
	}
	return flow.Owner(strings.Join(names, "/")) // of exactly the size that it needs
}

// OwnerParts gives back the parts that OwnerOf made o from. ok is false if o
// isn't an owner of the handler.
func OwnerParts(handler string, o flow.Owner) (parts []string, ok bool) {
	rest, ok := strings.CutPrefix(string(o), handler+"/")
	if !ok {
		return nil, false
	}
	for p := range strings.SplitSeq(rest, "/") {
		s, err := url.PathUnescape(p)
		if err != nil {
			return nil, false
		}
		parts = append(parts, s)
	}
	return parts, true
}
