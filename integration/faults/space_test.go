package faults

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

func TestTheStoreGivesSpaceBack(t *testing.T) {
	t.Parallel()
	harness.Long(t)
	harness.NeedRoot(t)
	// These writes are more than fits, with their history and their log.
	const (
		size   = "size=300m"
		writes = 2000
	)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx := harness.Context(t, 15*time.Minute)
	dir := t.TempDir()
	must(unix.Mount("none", dir, "tmpfs", 0, size))
	defer func() { must(unix.Unmount(dir, unix.MNT_DETACH)) }()
	binary, err := server.Binary()
	must(err)
	s, err := server.New(server.Config{Binary: binary, Dir: dir, Name: "s1"})
	must(err)
	must(s.Start(ctx))
	defer func() { must(s.Stop()) }()

	name := strings.Repeat("n", 240) // each rule has it twice
	group := func(version int) testbed.Object {
		var rules []testbed.Object
		for i := range 128 {
			rules = append(rules, testbed.Object{"direction": "ingress", "protocol": "tcp", "portRangeMin": 1000 + version + i, "portRangeMax": 1000 + version + i})
		}
		return testbed.GroupBody(name, rules...)
	}
	path := server.ObjectPath("security-group", name)
	must(s.Write(ctx, http.MethodPost, server.NetworkingPath+"/security-group", group(0)))
	for i := 1; i <= writes; i++ {
		testenv.Within(t, 2*time.Minute, fmt.Sprint("write ", i), func() error { return s.Write(ctx, http.MethodPut, path, group(i)) })
	}

	must(s.Kill())
	must(s.Start(ctx))
	_, body, err := s.Do(ctx, http.MethodGet, path, nil)
	must(err)
	if !strings.Contains(string(body), fmt.Sprintf(`"portRangeMax":%d`, 1000+writes+127)) {
		t.Errorf("the last write is lost: %.300s", body)
	}
}
