package source

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/northbound/internal/diagnosis"
	"kvnet/northbound/internal/lint"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/northbound/kubernetes/internal/warning"
)

// lastAppliedAnnotation has the manifest of kubectl apply. It is the only trace of a key without a value, which kubectl
// drops before the CRD could refuse it.
const lastAppliedAnnotation = "kubectl.kubernetes.io/last-applied-configuration"

// peerKeys restrict the peers of a security rule, in the teams' kinds and in ONOS's.
var peerKeys = []string{"cidr", "network", "securityGroup", "cluster", "remoteIpPrefix", "remoteGroupId"}

// blankAdvice names the file, because kubectl edit does not show a key that is only in lastAppliedAnnotation.
const blankAdvice = "give it one or remove it, and apply the file again"

// BlankError says that a key without a value makes an object invalid.
type BlankError struct{ Path string }

func (e *BlankError) Error() string {
	return e.Path + " has no value: " + blankAdvice
}

// checkBlankValues names the keys of a spec that look like a setting and are none, as a template with an unset variable makes them.
// Some in a selector or in a FirewallPolicy make the object invalid instead.
func (o *Object) checkBlankValues(raw []byte, lastApplied string) warning.List {
	blanks := findBlanks(o.Kind, raw, lastApplied)
	if blanks.invalid == "" || o.Spec == nil {
		return blanks.found
	}
	o.Err = cmp.Or(o.Err, error(&BlankError{Path: blanks.invalid}))
	o.Spec.Err = o.Err
	o.Spec.Spec = nil // as for a selector that cannot be read
	return nil
}

func findBlanks(k *Kind, raw []byte, lastApplied string) blankFinder {
	var live, applied struct{ Spec any }
	_ = json.Unmarshal(raw, &live)                    // the kind's reader reports that
	_ = json.Unmarshal([]byte(lastApplied), &applied) // not every client writes it
	b := blankFinder{isPolicy: k == FirewallPolicies, hasRules: k.Makes == model.KindSecurityGroup || k == TeamKinds[team.KindSecurityGroup]}
	b.walk("", live.Spec, applied.Spec, k == SecurityGroupRules)
	return b
}

type blankFinder struct {
	isPolicy bool
	hasRules bool
	found    warning.List
	invalid  string // the path of the first key that makes the object invalid
}

// invalidates reports whether a blank key of the object at path does more than count as absent.
func (b *blankFinder) invalidates(path, key string, live map[string]any) bool {
	switch path {
	case "vmSelector.matchLabels", "namespaceSelector.matchLabels":
		return true
	case "vmSelector", "namespaceSelector":
		// A template may fill only one half of a selector. With neither, it would select everything.
		labels, _ := live["matchLabels"].(map[string]any)
		expressions, _ := live["matchExpressions"].([]any)
		return len(labels)+len(expressions) == 0
	}
	// Without endPort a rule has one port, and the CRD requires values wherever they matter.
	return b.isPolicy && key != "endPort" && key != "values"
}

// walk compares a value with the same one in the manifest, which may be outdated or missing.
func (b *blankFinder) walk(path string, live, applied any, isRule bool) {
	switch live := live.(type) {
	case []any:
		written, _ := applied.([]any)
		areRules := b.hasRules && slices.Contains([]string{"ingress", "egress", "rules"}, path)
		for i, element := range live {
			var same any
			if len(written) == len(live) {
				same = written[i]
			}
			b.walk(fmt.Sprintf("%s[%d]", path, i), element, same, areRules)
		}
	case map[string]any:
		written, _ := applied.(map[string]any)
		b.walkObject(path, live, written, isRule)
	}
}

func (b *blankFinder) walkObject(path string, live, written map[string]any, isRule bool) {
	all := maps.Clone(live)
	for key, value := range written {
		if value == nil && live[key] == nil {
			all[key] = nil
		}
	}
	hasPeer := slices.ContainsFunc(peerKeys, func(key string) bool { return filled(live[key]) && live[key] != false })
	for _, key := range slices.Sorted(maps.Keys(all)) {
		at := strings.TrimPrefix(path+"."+model.Shown(key), ".")
		switch isPeer := isRule && slices.Contains(peerKeys, key); {
		case all[key] == nil && b.invalidates(path, key, live):
			b.invalid = cmp.Or(b.invalid, at)
		case all[key] != nil && !isPeer:
			b.walk(at, live[key], written[key], false)
		case len(b.found) > MaxReasons, isPeer && hasPeer:
		case isPeer && all[key] == false:
			b.found = append(b.found, warning.Warning(lint.OpenRule(at, "false")))
		case isPeer:
			b.found = append(b.found, warning.Warning(lint.OpenRule(at, "empty")))
		case isRule && (key == "port" || key == "protocol"):
			b.found.Add(diagnosis.EmptyValue, "%s has no value, so the rule admits every %s: %s", at, key, blankAdvice)
		default:
			b.found.Add(diagnosis.EmptyValue, "%s has no value, so it counts as absent: %s", at, blankAdvice)
		}
	}
}
