package lint

import (
	"regexp"
	"slices"

	"kvnet/model"
)

// disablingChecks find values that keep a whole object or rule from working. IneffectiveRule does so only in part.
var disablingChecks = []string{"MulticastMAC", "InvalidDatapathID", "UnsupportedProtocol", "MisplacedIPv6"}

func disabled(o model.Object) (out Findings) {
	if g, ok := o.(*model.SecurityGroup); ok {
		for i := range g.Rules {
			if _, why := g.Rules[i].List(); why != "" {
				out.Add("{rules[%d]} has no effect: %s", i, why)
			}
		}
		return out
	}
	return slices.DeleteFunc(Alone(o), func(f Finding) bool { return !slices.Contains(disablingChecks, f.Check.Name) })
}

var listIndex = regexp.MustCompile(`\[\d+\]`)

// NewlyDisabled returns the findings about values that keep next, or a whole rule of it, from working, unless old has them too.
func NewlyDisabled(old, next model.Object) Findings {
	had := map[string]int{} // without the index, because a rule may move in its list
	for _, f := range disabled(old) {
		had[listIndex.ReplaceAllString(f.String(), "")]++
	}
	return slices.DeleteFunc(disabled(next), func(f Finding) bool {
		text := listIndex.ReplaceAllString(f.String(), "")
		had[text]--
		return had[text] >= 0
	})
}
