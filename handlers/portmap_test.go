package handlers_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// onosMethods are the methods that send a rule, a group or a packet in the two ported classes, by their package.
var onosMethods = map[string][]string{
	"handlers/snat": {
		"setArpResponseToPeerRouter", "sendGarpPacketForSnatIp", "setStatefulSnatUpstreamRules", "setStatefulSnatDownstreamRuleForRouter",
		"setStatefulSnatDownStreamRuleForKubevirtPort", "setDownStreamRulesToGatewayTunBridge",
	},
	"handlers/loadbalancer": {
		"setLbGroup", "setBucketsToGroup", "setLbDownstreamRules", "setLbUpstreamRules", "setLbDownStreamRulesForTunBridge",
		"setLbDownstreamRulesForFloatingIp", "setLbUpstreamRulesForFloatingIp", "setArpResponseRuleForFloatingIp",
		"processGarpPacketForFloatingIp",
	},
}

// oneFunction matches a cell with a receiver, a method, and perhaps their directory.
const oneFunction = "\\| `\\((\\w+)\\)\\.(\\w+)`(?: in `([\\w/]+)`)? \\|"

func TestThePortMapNamesOneFunctionForEachMethodOfONOSThatSetsRules(t *testing.T) {
	page, err := os.ReadFile("../docs/develop/port-map.md")
	if err != nil {
		t.Fatal(err)
	}
	for ported, methods := range onosMethods {
		for _, method := range methods {
			row := regexp.MustCompile("`" + method + "`[^|]*" + oneFunction).FindStringSubmatch(string(page))
			if row == nil {
				t.Errorf("no row has exactly one function for %s", method)
				continue
			}
			dir := ported
			if row[3] != "" {
				dir = row[3]
			}
			comment, found := commentOfMethod(t, dir, row[1], row[2])
			switch {
			case !found:
				t.Errorf("%s: %s has no (%s).%s", method, dir, row[1], row[2])
			case dir == ported && !strings.Contains(comment, method):
				t.Errorf("the comment of (%s).%s in %s does not name %s", row[1], row[2], dir, method)
			}
		}
	}
}

func commentOfMethod(t *testing.T, dir, receiver, name string) (comment string, found bool) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("..", dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	declaration := regexp.MustCompile(`(?m)((?:^//.*\n)*)^func \(\w+ \*?` + receiver + `\) ` + name + `\(`)
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if m := declaration.FindSubmatch(text); m != nil {
			return string(m[1]), true
		}
	}
	return "", false
}
