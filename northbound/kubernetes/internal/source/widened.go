package source

import (
	"reflect"
	"slices"
	"strings"
)

// writtenRule is a security rule of any kind as JSON has it, with its blank keys.
type writtenRule struct {
	// path is empty for a SecurityGroupRule.
	path   string
	fields map[string]any
}

// trafficKeys restrict the protocol and the ports of a security rule, in the teams' kinds and in ONOS's.
var trafficKeys = []string{"protocol", "port", "portRangeMin", "portRangeMax"}

// LostFromRules names the keys, blank ones included, that an edit has removed from security rules, which then admit more.
// The API server drops the blank keys of a merge patch before it validates, so they look just like that.
func LostFromRules(old, next *Object) (lost []string) {
	gone := slices.DeleteFunc(slices.Clone(old.rules), func(r writtenRule) bool { return slices.ContainsFunc(next.rules, r.equals) })
	position := map[string]int{} // among the changed rules of each list
	for _, r := range next.rules {
		if slices.ContainsFunc(old.rules, r.equals) {
			continue
		}
		// Teams' rules have no names. If one has changed in other ways too, only its position tells which it was.
		candidates := slices.DeleteFunc(slices.Clone(gone), func(other writtenRule) bool { return other.list() != r.list() })
		i := slices.IndexFunc(candidates, r.isPartOf)
		if i < 0 {
			i = position[r.list()]
		}
		position[r.list()]++
		if i < len(candidates) && !r.admitsNobody() {
			lost = append(lost, r.lacks(candidates[i])...)
		}
	}
	return lost
}

func (r writtenRule) list() string {
	name, _, _ := strings.Cut(r.path, "[")
	return name
}

func (r writtenRule) equals(other writtenRule) bool {
	return r.list() == other.list() && reflect.DeepEqual(r.fields, other.fields)
}

// isPartOf reports whether another rule has all the values of r.
func (r writtenRule) isPartOf(other writtenRule) bool {
	for key, value := range r.fields {
		if !reflect.DeepEqual(value, other.fields[key]) {
			return false
		}
	}
	return true
}

// isClosedBy reports whether a key is there, and leaves the rule out of its group.
func (r writtenRule) isClosedBy(key string) bool {
	_, has := r.fields[key]
	return has && widensRule(r.fields, key)
}

func (r writtenRule) admitsNobody() bool {
	return slices.ContainsFunc(peerKeys, r.isClosedBy) || slices.ContainsFunc(trafficKeys, r.isClosedBy)
}

// lacks returns the paths of the keys that restrict old, and without which r admits more.
func (r writtenRule) lacks(old writtenRule) (paths []string) {
	for _, key := range slices.Concat(trafficKeys, peerKeys) {
		if (isSet(old.fields[key]) || old.isClosedBy(key)) && widensRule(r.fields, key) {
			paths = append(paths, strings.TrimPrefix(r.path+"."+key, "."))
		}
	}
	return paths
}
