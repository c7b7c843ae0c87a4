package cli

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"kvnet/northbound/onos"
)

const peeredFile = `
networks: [{name: app, cidr: 10.1.0.0/24}, {name: shared, cidr: 10.2.0.0/24}]
routers:
- {name: r, mac: "02:00:00:00:01:01", internal: [app], peerings: [{router: hub, key: 00123456, cidrs: [10.2.0.0/16]}]}
- {name: hub, internal: [shared], peerings: [{router: r, key: "00123456", cidrs: [10.1.0.0/16]}]}
`

func TestAFileWithBothPeersWarnsOnlyIfTheyStillWait(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]int{peeredFile: 0, strings.Replace(peeredFile, `"00123456"`, "another-key", 1): 2} {
		l := startServer(t)
		for _, mode := range []DryRun{DryRunServer, ""} {
			out, _, err := l.run(l.admin, mode, l.apply(file))
			if err != nil || strings.Count(out, "is Waiting") != want {
				t.Errorf("dry run %q: %v, want %d warnings in\n%s", mode, err, want, out)
			}
		}
	}
}

func TestAPeeringsMistakeGetsItsWarningInEitherOrder(t *testing.T) {
	t.Parallel()
	lines := strings.Split(strings.Replace(peeredFile, "cidrs: [10.2.0.0/16]", "cidrs: [10.1.0.0/16]", 1), "\n")
	first := strings.Join(lines, "\n")
	slices.Reverse(lines[3:5])
	for _, file := range []string{first, strings.Join(lines, "\n")} {
		l := startServer(t)
		for _, mode := range []DryRun{DryRunServer, ""} {
			out, _, err := l.run(l.admin, mode, l.apply(file))
			if err != nil || strings.Count(out, "Warning: router/r: peerings[0] with hub has no prefixes") != 1 || strings.Contains(out, "is Waiting") {
				t.Errorf("dry run %q: %v in\n%s", mode, err, out)
			}
		}
	}
}

func TestPeeringsSurviveEachWayOfWritingARouterBack(t *testing.T) {
	t.Parallel()
	for name, write := range routerWriters {
		l := startServer(t)
		l.expect(l.apply(peeredFile), "router/hub created")
		want := l.db.Snapshot().Router("r").Peerings
		write(l, func(text string) string {
			if !strings.Contains(text, "Active") {
				t.Errorf("%s shows no status: %s", name, text)
			}
			return strings.Replace(text, "01:01", "01:02", 1)
		})
		if got := l.db.Snapshot().Router("r").Peerings; !reflect.DeepEqual(got, want) || got[0].Key != "00123456" {
			t.Errorf("%s: stored %v, want %v", name, got, want)
		}
	}
}

func TestAnImportKeepsPeerings(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply(peeredFile), "router/hub created")
	want := l.db.Snapshot().Router("r").Peerings
	for _, c := range []struct {
		snat   string
		action onos.Action
	}{{"false", onos.Equal}, {"true", onos.Replace}} {
		source := onos.State{"router": {[]byte(`{"name":"r","mac":"02:00:00:00:01:01","internal":["app"],"enableSnat":` + c.snat + `}`)}}
		plan, err := onos.NewPlan(t.Context(), source, l.admin, onos.Options{Replace: true})
		l.check(err)
		l.check(plan.Do(t.Context(), l.admin))
		if got := l.db.Snapshot().Router("r").Peerings; plan.Items[0].Action != c.action || !reflect.DeepEqual(got, want) {
			t.Errorf("want %s, got %+v, and the peerings %v", c.action, plan.Items[0], got)
		}
	}
}
