package ovsdb

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/internal/test/tlstest"
	"kvnet/southbound/openflow/ovstest"
)

var columns = map[string][]string{
	"Open_vSwitch": {"bridges", "external_ids", "next_cfg"},
	"Bridge":       {"name", "ports", "fail_mode", "other_config", "external_ids", "protocols", "mcast_snooping_enable", "no_such_column"},
	"Port":         {"name", "interfaces", "tag"},
}

// connect opens a session to a real server, and a replica.
func connect(t *testing.T, remote string, cfg Config) (*Session, *Replica) {
	t.Helper()
	r, err := ParseRemote(remote)
	if err != nil {
		t.Fatal(err)
	}
	// A server that has just been started, or told where to listen, does so a moment
	// later.
	var s *Session
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		if s, err = Dial(t.Context(), r, cfg); err == nil {
			break
		}
		if !strings.Contains(err.Error(), "refused the connection") || time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
	t.Cleanup(s.Close)
	replica, err := s.Monitor(t.Context(), columns)
	if err != nil {
		t.Fatal(err)
	}
	return s, replica
}

// await waits until the replica satisfies ok.
func await(t *testing.T, r *Replica, what string, ok func(*Tables) bool) {
	t.Helper()
	deadline := time.After(30 * time.Second)
	for !ok(r.Tables()) {
		select {
		case <-r.Changed():
		case <-deadline:
			t.Fatalf("%s: not within 30 s", what)
		}
	}
}

func only(t *testing.T, tables *Tables, table string) *Record {
	t.Helper()
	rows := slices.Collect(tables.All(table))
	if len(rows) != 1 {
		t.Fatalf("table %s has %d rows", table, len(rows))
	}
	return rows[0]
}

// addBridge is a bridge without ports.
func addBridge(root UUID, name string) []Operation {
	return []Operation{
		Insert("Bridge", "new", Row{
			"name": Of(name), "fail_mode": Of("secure"), "protocols": Of("OpenFlow13", "OpenFlow10"),
			"other_config": StringMap(map[string]string{"datapath-id": "00000000000000a1"}),
			"external_ids": StringMap(map[string]string{"b": "2", "a": "1"}),
		}),
		Mutate("Open_vSwitch", []Mutation{{"bridges", "insert", Of(Named("new"))}, {"next_cfg", "+=", Of(1)}}, IsRow(root)),
	}
}

func TestReplicaFollowsARealServer(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	s, replica := connect(t, ovs.Database(), Config{})
	root := only(t, replica.Tables(), "Open_vSwitch")

	results, err := s.Transact(t.Context(), addBridge(root.ID, "br0")...)
	if err != nil {
		t.Fatal(err)
	}
	// The replica is as new as the answer.
	before := replica.Tables()
	bridge := before.Get("Bridge", results[0].UUID)
	if bridge == nil {
		t.Fatal("the replica lacks what was inserted")
	}
	if got := only(t, before, "Open_vSwitch"); !got.Refers("bridges", bridge.ID) || Atom[int64](got, "next_cfg") != Atom[int64](root, "next_cfg")+1 {
		t.Errorf("the root row is %q", got.columns)
	}
	protocols := Atoms[string](bridge, "protocols")
	slices.Sort(protocols)
	if id, _ := bridge.Key("other_config", "datapath-id"); id != "00000000000000a1" || Atom[string](bridge, "name") != "br0" ||
		!reflect.DeepEqual(protocols, []string{"OpenFlow10", "OpenFlow13"}) || Atom[bool](bridge, "mcast_snooping_enable") {
		t.Errorf("the bridge is %q", bridge.columns)
	}

	// Changes by somebody else come as differences.
	ovs.Vsctl("--no-wait", "set", "bridge", "br0", "external_ids:a=3", "external_ids:c=4", "protocols=OpenFlow13,OpenFlow15", "mcast_snooping_enable=true",
		"--", "remove", "bridge", "br0", "external_ids", "b", "--", "clear", "bridge", "br0", "fail_mode")
	await(t, replica, "change", func(x *Tables) bool { return Atom[bool](x.Get("Bridge", bridge.ID), "mcast_snooping_enable") })
	now := replica.Tables().Get("Bridge", bridge.ID)
	if !now.Value("external_ids").Equal(StringMap(map[string]string{"a": "3", "c": "4"})) ||
		!now.Value("protocols").Equal(Of("OpenFlow15", "OpenFlow13")) || Atom[string](now, "fail_mode") != "" {
		t.Errorf("the bridge is %q", now.columns)
	}
	if v, _ := bridge.Key("external_ids", "a"); v != "1" {
		t.Error("a record has changed")
	}

	ovs.Vsctl("--no-wait", "del-br", "br0")
	await(t, replica, "deletion", func(x *Tables) bool { return x.Get("Bridge", bridge.ID) == nil })
	if before.Get("Bridge", bridge.ID) == nil {
		t.Error("tables have changed")
	}
	// What the differences lead to is what a new replica begins with.
	_, again := connect(t, ovs.Database(), Config{})
	await(t, replica, "same tables", func(x *Tables) bool { return reflect.DeepEqual(contents(x), contents(again.Tables())) })
}

func contents(t *Tables) map[UUID]map[string]Value {
	out := map[UUID]map[string]Value{}
	for table := range columns {
		for r := range t.All(table) {
			out[r.ID] = map[string]Value{}
			for name := range r.columns.pairs {
				c := name.text
				v := r.Value(c)
				if v.size() > valueSize { // an empty value may be absent
					out[r.ID][c] = v
				}
			}
		}
	}
	return out
}

func TestRefusedTransactionSaysWhyAndChangesNothing(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	s, replica := connect(t, ovs.Database(), Config{})
	root := only(t, replica.Tables(), "Open_vSwitch").ID
	if _, err := s.Transact(t.Context(), addBridge(root, "br0")...); err != nil {
		t.Fatal(err)
	}
	fence := func(term string) Operation {
		return WaitForAny("Open_vSwitch", Condition{"external_ids", "includes", StringMap(map[string]string{"term": term})})
	}
	mark := func(term string) Operation {
		return Mutate("Open_vSwitch", []Mutation{{"external_ids", "insert", StringMap(map[string]string{"term": term})}})
	}
	for _, c := range []struct {
		name   string
		ops    []Operation
		index  int
		waited bool
		text   string
	}{
		{"a name that is taken", addBridge(root, "br0"), 2, false, "constraint violation"},
		{"an unmet condition", append([]Operation{fence("1")}, addBridge(root, "br1")...), 0, true, "wait in table Open_vSwitch: timed out"},
		{"a table that isn't there", []Operation{Comment("x"), Insert("Router", "", nil)}, 1, false, "insert in table Router"},
		{"a value of a wrong type", []Operation{Update("Bridge", Row{"name": Of(7)})}, 0, false, "update in table Bridge"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := s.Transact(t.Context(), c.ops...)
			var refused *RefusedError
			if !errors.As(err, &refused) {
				t.Fatalf("error %v", err)
			}
			if refused.Index != c.index || refused.Waited() != c.waited || !strings.Contains(err.Error(), c.text) {
				t.Errorf("error %+v: %v", refused, err)
			}
		})
	}
	if only(t, replica.Tables(), "Bridge"); s.Err() != nil {
		t.Errorf("the session has ended: %v", s.Err())
	}
	if _, err := s.Transact(t.Context(), mark("1"), fence("1")); err != nil {
		t.Errorf("a condition that the transaction itself meets: %v", err)
	}
	// An insert into a map doesn't replace what is there.
	if _, err := s.Transact(t.Context(), mark("2"), fence("2")); err == nil {
		t.Error("a key was replaced by an insert")
	}
}

func TestSessionOverTCPAndTLS(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	t.Run("tcp", func(t *testing.T) {
		s, replica := connect(t, ovs.Manage("tcp"), Config{})
		if _, err := s.Transact(t.Context(), addBridge(only(t, replica.Tables(), "Open_vSwitch").ID, "br0")...); err != nil {
			t.Fatal(err)
		}
	})
	t.Run("ssl", func(t *testing.T) {
		hosts, controllers, other := tlstest.NewCA(t), tlstest.NewCA(t), tlstest.NewCA(t)
		dir := t.TempDir()
		write := func(name string, b []byte) string {
			name = filepath.Join(dir, name)
			if err := os.WriteFile(name, b, 0o600); err != nil {
				t.Fatal(err)
			}
			return name
		}
		host, own := hosts.Issue("node1"), controllers.Issue("kvnet")
		ovs.SetTLS(write("host.pem", host.Cert), write("host.key", host.Key), write("controllers.pem", controllers.PEM()))
		files := TLSFiles{Cert: write("own.pem", own.Cert), Key: write("own.key", own.Key), CA: write("hosts.pem", hosts.PEM())}
		remote := ovs.Manage("ssl")
		settings, err := NewTLS(files, quiet)
		if err != nil {
			t.Fatal(err)
		}
		connect(t, remote, Config{TLS: settings})

		files.CA = write("other.pem", other.PEM())
		if settings, err = NewTLS(files, quiet); err != nil {
			t.Fatal(err)
		}
		r, _ := ParseRemote(remote)
		if _, err := Dial(t.Context(), r, Config{TLS: settings}); err == nil || !strings.Contains(err.Error(), "certificate is refused") {
			t.Errorf("a host with a certificate of somebody else: %v", err)
		}
		if _, err := Dial(t.Context(), r, Config{}); err == nil || !strings.Contains(err.Error(), "no client certificate") {
			t.Errorf("without certificates: %v", err)
		}
	})
}

func TestSessionEndsWithItsServer(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	remote := ovs.Manage("tcp")
	s, _ := connect(t, remote, Config{})
	ovs.StopDatabase()
	select {
	case <-s.Done():
	case <-time.After(30 * time.Second):
		t.Fatal("the session goes on")
	}
	if err := s.Err(); err == nil || !strings.Contains(err.Error(), "closed the connection") {
		t.Errorf("error %v", err)
	}
	if _, err := s.Transact(t.Context(), Comment("x")); err == nil {
		t.Error("a transaction of a session that has ended went well")
	}
	r, _ := ParseRemote(remote)
	_, err := Dial(t.Context(), r, Config{})
	if want := "ovsdb at " + r.Address + " refused the connection"; err == nil || err.Error() != want {
		t.Errorf("error %v, want %s", err, want)
	}
	ovs.StartDatabase()
	connect(t, remote, Config{})
}

func TestCallEndsWithItsContext(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	s, _ := connect(t, ovs.Database(), Config{})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.Transact(ctx, Comment("x")); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v", err)
	}
	if _, err := s.Transact(t.Context(), Comment("x")); err != nil {
		t.Errorf("the next transaction: %v", err)
	}
}
