package cli

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/northbound/api"
)

// strictly runs a command without --ignore-not-found.
func strictly(cmd command) command {
	return func(s Session) error {
		s.IgnoreNotFound = false
		return cmd(s)
	}
}

func inNamespace(namespace string, cmd command) command {
	return func(s Session) error {
		s.Namespace = namespace
		return cmd(s)
	}
}

// racing runs another command just before the first request of cmd that has a method.
func (l *liveServer) racing(method string, other, cmd command) command {
	var once sync.Once
	return strictly(l.through(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == method {
			once.Do(func() { l.expect(other, "configured|deleted") })
		}
		return false
	}, cmd))
}

// without returns a file without the line that contains a text.
func without(file, text string) string {
	var kept strings.Builder
	for line := range strings.Lines(file) {
		if !strings.Contains(line, text) {
			kept.WriteString(line)
		}
	}
	return kept.String()
}

func TestPruneDeletesNothingThatTheFilesName(t *testing.T) {
	t.Parallel()
	l := startRedAndBlue(t)
	red := tenantFile("red", 1)
	const deletes = "is not in the files, so --prune would delete it"
	onlyPorts := without(without(without(without(without(red, "networks:"), "groups:"), "routers:"), "balancers:"), "ips:")
	for file, want := range map[string]string{
		onlyPorts:                              `securityGroups: security-group "red/all" ` + deletes,
		without(red, "security-groups:"):       `securityGroups: security-group "red/all" ` + deletes,
		without(red, "networks:"):              `network "red/app" ` + deletes,
		without(without(red, "01:01"), "ips:"): `members: 10.0.0.11 is the address of port "02:00:00:00:01:01", which ` + deletes,
		strings.Replace(without(without(red, "01:01"), "balancers:"), "fixedIp: auto", "fixedIp: 10.0.0.11", 1): `fixedIp: 10.0.0.11 is the address of port`,
	} {
		for _, cmd := range []command{l.apply(file), l.diff(file)} {
			l.expectRefusal(pruning("red", cmd), want)
		}
	}
	l.expect(pruning("red", l.apply(without(red, "01:02"))), "01:02 deleted")
}

func TestAPortIsInTheNamespaceOfItsVM(t *testing.T) {
	t.Parallel()
	l := startRedAndBlue(t)
	const port = `ports: [{vmName: %s, macAddress: "02:00:00:00:09:0%d", networkId: %s, securityGroups: [%s/all]}]` + "\n"
	red := tenantFile("red", 1)
	l.expect(l.apply(fmt.Sprintf(port, "blue/guest", 1, "red/app", "blue")), "created")
	l.expect(pruning("red", l.apply(red)), `^(\S+ unchanged\n)+$`)
	l.expectRefusal(l.apply(fmt.Sprintf(port, "red/own", 1, "red/app", "red")), `belongs to namespace "blue"`)
	l.expect(inNamespace("blue", func(s Session) error {
		s.Format = Name
		return s.Get(t.Context(), ports, []string{"guest"})
	}), "09:01")

	l.expect(pruning("red", l.apply(red+"---\n"+fmt.Sprintf(port, "red/lan", 2, "out", "red"))), "09:02 created")
	l.expect(pruning("red", l.diff(red)), "-vmName: red/lan")
	l.expect(pruning("red", l.apply(red)), "09:02 deleted")
	l.expect(l.apply(fmt.Sprintf(port, "blue/guest", 1, "blue/app", "blue")), "configured")
}

func TestADeletionSparesAnObjectThatWasWrittenAfterItWasRead(t *testing.T) {
	t.Parallel()
	const db = `ports: [{vmName: db, macAddress: "02:00:00:00:01:02", networkId: %s/app}]`
	l := startRedAndBlue(t)
	red, reds, blues := tenantFile("red", 1), fmt.Sprintf(db, "red"), fmt.Sprintf(db, "blue")
	for name, cmd := range map[string]command{
		"--prune":   pruning("red", l.apply(without(red, "01:02"))),
		"delete -f": l.withFile(reds, Session.DeleteAll),
		"delete":    inNamespace("red", func(s Session) error { return s.Delete(t.Context(), ports, []string{"db"}) }),
	} {
		l.expect(forced(l.apply(red)), "01:02")
		l.expect(l.racing(http.MethodDelete, forced(l.apply(blues)), cmd), "error: .*412.*has changed since it was read")
		if p := l.db.Snapshot().PortByKey("02:00:00:00:01:02"); p == nil {
			t.Errorf("%s has deleted blue's port", name)
		}
	}
}

func TestAnObjectThatIsGoneAlreadyIsNoError(t *testing.T) {
	t.Parallel()
	l := startRedAndBlue(t)
	red := tenantFile("red", 1)
	for _, cmd := range []command{pruning("red", l.apply(without(without(red, "01:02"), "balancers:"))), l.withFile(red, Session.DeleteAll)} {
		for _, method := range []string{http.MethodPost, http.MethodDelete} { // before the dry run, and after it
			l.output(red)
			if out, _, err := l.run(l.admin, "", l.racing(method, cmd, cmd)); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		}
	}
}

func TestNothingIsDeletedWithoutADryRunThatHasPassed(t *testing.T) {
	t.Parallel()
	l := startRedAndBlue(t)
	red := tenantFile("red", 1)
	failing := func(status int, times int32, cmd command) command {
		var count atomic.Int32
		return l.through(func(w http.ResponseWriter, r *http.Request) bool {
			fails := r.URL.Path == dryRunPath && count.Add(1) <= times
			if fails {
				w.WriteHeader(status)
			}
			return fails
		}, cmd)
	}
	replaced := pruning("red", l.apply(strings.Replace(red, "floating-ips: [{", "floating-ips: [{id: red/new, ", 1)))
	for _, cmd := range []command{replaced, l.withFile(red, Session.DeleteAll)} {
		l.expectRefusal(failing(http.StatusServiceUnavailable, maxDryRuns, cmd), "503 Service Unavailable; nothing was changed")
		l.expectRefusal(failing(http.StatusRequestEntityTooLarge, 1, cmd), "nothing may be deleted")
	}
	l.expect(failing(http.StatusServiceUnavailable, maxDryRuns-1, replaced), "(?s)^floating-ip/web deleted.*red/new created")
}

func TestADryRunWaitsAsTheServerAsks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := sessionWith(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "3")
			w.WriteHeader(http.StatusServiceUnavailable)
		})
		start := time.Now()
		if _, err := s.dryRun(t.Context(), []api.WriteRequest{}); err == nil || time.Since(start) != (maxDryRuns-1)*3*time.Second {
			t.Errorf("%v after %s", err, time.Since(start))
		}
	})
}

func TestDeleteOfAFileSparesAnotherTenantsObjects(t *testing.T) {
	t.Parallel()
	l := startRedAndBlue(t)
	l.output("networks: [{name: blue/db, cidr: 10.1.0.0/24}, {name: red/db, cidr: 10.2.0.0/24}]")
	inner := func(networks string) string { return "routers: [{name: inner, internal: [" + networks + "]}]" }
	l.output(inner("blue/db"))
	for _, networks := range []string{"red/db", ""} {
		l.expectRefusal(l.withFile(inner(networks), Session.DeleteAll), `belongs to namespace "blue"; if that one is meant, run: kvnet delete router inner`)
	}
	l.output(inner("blue/db, red/db"))
	l.expectRefusal(l.withFile(inner("red/db"), Session.DeleteAll), `belongs to namespace "blue"`)
	l.expect(l.withFile(inner("blue/db, red/db"), Session.DeleteAll), "router/inner deleted")
	l.expectRefusal(inNamespace("red", l.withFile(tenantFile("blue", 2), Session.DeleteAll)), `belongs to namespace "blue"`)
}
