package rest

import (
	"strings"
	"testing"
)

func TestNewUplinkGetsAWarningUnlessAgentsAreRequired(t *testing.T) {
	t.Parallel()
	for _, required := range []bool{false, true} {
		l := newLab(t, func(c *Config) { c.ManagesBridges, c.RequiresAgents = true, required })
		for _, c := range []struct {
			method string
			status int
			intf   string
			isNew  bool
		}{{"POST", 201, "eth1", true}, {"PUT", 200, "eth1", false}, {"POST", 201, "eth2", false}, {"PUT", 200, "eth2", true}} {
			r := l.must(c.status, c.method, nodesPath, nodeWith(worker1, `"phyIntfs":[{"network":"lan","intf":"`+c.intf+`"}]`))
			got := strings.Join(r.header.Values("Warning"), "\n")
			if strings.Contains(got, "no address on "+c.intf+" of node w1") != (c.isNew && !required) {
				t.Errorf("agents required: %t; %s of %s: warnings %q", required, c.method, c.intf, got)
			}
		}
	}
}
