package check

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestSymptomsJoinTheirRootCause(t *testing.T) {
	var f findings
	f.add(problem, "member", "web", "down", "-").causedBy(faultTunnels.on("w1")).affects("web")
	f.add(warning, "tunnel", "w1", "blocked", "-").establishes(faultTunnels.on("w1")).causedBy(faultControl.on("w1")).withEvidence("refused").handledBy("moved")
	f.add(warning, "node", "w1", "dead", "-").establishes(faultControl.on("w1")).affects("vm")
	f.add(problem, "member", "db", "independent", "-").causedBy(faultTunnels.on("w2"))
	for _, nodes := range [][2]string{{"a", "b"}, {"b", "a"}} {
		f.add(problem, "mtu", nodes[0], "cycle", "-").establishes(faultMTU.on(nodes[0])).causedBy(faultMTU.on(nodes[1]))
	}
	got := f.rootCauses()
	if expect(t, got, "problem node: dead; refused", "problem member: independent", "problem mtu: cycle"); got[0].Affects != "vm, web" || got[0].Action != "moved" {
		t.Errorf("%+v", got[0])
	}
}

func TestLostPacketsAreLocated(t *testing.T) {
	const mesh, ring = "ab ac ad ba bc bd ca cb cd da db dc", "ab bc cd de ef fg ga"
	for _, x := range []struct{ probed, lost, want string }{
		{mesh, "", "[]"},
		{mesh, mesh, "[all nodes]"},
		{mesh, "ab cb db", "[node b]"},
		{mesh, "ab ac ad ba bc ca cb cd da dc", "[node a node c]"},
		{mesh, "ab ba", "[nodes a and b]"},
		{ring, "ab bc ef", "[node b nodes e and f]"},
		{"ab ba", "ab ba", "[nodes a and b]"},
	} {
		arrived := map[path]bool{}
		for p := range strings.FieldsSeq(x.probed) {
			arrived[path{p[:1], p[1:]}] = !strings.Contains(x.lost, p)
		}
		var got []string
		for at := range locate(arrived) {
			got = append(got, at.String())
		}
		if slices.Sort(got); fmt.Sprint(got) != x.want {
			t.Errorf("%s lost: got %v, want %s", x.lost, got, x.want)
		}
	}
}

func TestASingleNameIsNotCounted(t *testing.T) {
	names := []string{"a", "b", "c", "d", "e", "f"}
	for count, want := range map[int]string{5: "a, b, c, d, e", 6: "a, b, c, d and 2 more"} {
		if got := some(names[:count]); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
