package migration

import (
	"bytes"
	"net/netip"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"kvnet/agent/host/conntrack"
	"kvnet/agentapi"
)

type record = conntrack.Record

// testMove is that of a VM with 10.0.0.1, to a node on which 10.0.0.2 runs.
var testMove = agentapi.Move{
	Zone:      1,
	Addresses: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/32"), netip.MustParsePrefix("fd00::1/128")},
	Settled:   []netip.Prefix{netip.MustParsePrefix("10.0.0.2/32")},
}

func endpoint(text string) (e conntrack.Endpoint) {
	parsed := netip.MustParseAddrPort(text)
	copy(e.IP[:], parsed.Addr().AsSlice())
	e.Port = parsed.Port()
	return e
}

// established returns a TCP connection.
func established(from, to string) record {
	return record{
		Source: endpoint(from), Destination: endpoint(to), Protocol: unix.IPPROTO_TCP, IPv6: from[0] == '[',
		State: conntrack.TCPEstablished, Timeout: 1000, Mark: 7, Replied: true, Assured: true,
	}
}

type edit func(*record)

func with(r record, edits ...edit) record {
	for _, e := range edits {
		e(&r)
	}
	return r
}

func inState(s conntrack.State) edit { return func(r *record) { r.State = s } }
func lasting(seconds uint32) edit    { return func(r *record) { r.Timeout = seconds } }
func reversed(r *record)             { r.Tuple = r.Reversed() }
func helped(r *record)               { r.HasHelper = true }
func unmarked(r *record)             { r.Mark = 0 }

func unreplied(r *record) {
	r.Replied = false
	r.Assured = false
}

func udp(r *record) {
	r.Protocol = unix.IPPROTO_UDP
	r.State = 0
}

func sctp(r *record) {
	r.Protocol = unix.IPPROTO_SCTP
	r.State = conntrack.SCTPEstablished
	r.Tags = [2]uint32{11, 12}
}

func expectedBy(master record) edit {
	return func(r *record) {
		r.Expected = true
		r.Master = master.Tuple
	}
}

var (
	web        = established("10.0.0.1:1000", "192.0.2.1:80")
	ftpControl = established("10.0.0.1:1000", "192.0.2.1:21")
	ftpData    = established("192.0.2.1:20", "10.0.0.1:1001")
	syslog     = with(established("192.0.2.1:5000", "10.0.0.1:514"), udp, unreplied, unmarked)

	sample = []record{
		with(ftpControl, helped),
		established("[fd00::1]:1000", "[2001:db8::1]:80"),
		with(established("10.0.0.1:1000", "192.0.2.1:3868"), sctp),
		with(ftpData, expectedBy(ftpControl)),
		syslog,
	}
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func encode(limit int, records ...record) []byte {
	e := encoder{limit: limit}
	for _, r := range records {
		e.add(networkZone, r)
	}
	return e.finish(true)
}

func snapshotOf(t testing.TB, records ...record) snapshot {
	t.Helper()
	s, err := parseSnapshot(encode(agentapi.MaxSnapshot, records...))
	must(t, err)
	return s
}

func TestTheFirstFormatIsReadAndWritten(t *testing.T) {
	stored, err := os.ReadFile("testdata/format-1.snapshot")
	must(t, err)
	s, err := parseSnapshot(stored)
	must(t, err)
	if got := slices.Collect(s.records(networkZone)); !s.last || !slices.Equal(got, sample) {
		t.Errorf("it has %+v", got)
	}
	if written := encode(agentapi.MaxSnapshot, sample...); !bytes.Equal(written, stored) {
		t.Errorf("it is written as %x", written)
	}
	for name, invalid := range map[string][]byte{
		"empty":         nil,
		"truncated":     stored[:len(stored)-1],
		"later version": append([]byte{formatVersion + 1}, stored[1:]...),
		"too large":     append(stored, bytes.Repeat(appendRecord(nil, networkZone, web), agentapi.MaxSnapshot/20)...),
	} {
		if _, err := parseSnapshot(invalid); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func TestAFullSnapshotOmitsAFloodFirst(t *testing.T) {
	want := []record{web, with(ftpData, expectedBy(ftpControl)), syslog}
	limit := len(encode(agentapi.MaxSnapshot, want...)) + 1
	s, err := parseSnapshot(encode(limit, append(slices.Repeat([]record{syslog}, 100), want[1], want[0])...))
	must(t, err)
	if got := slices.Collect(s.records(networkZone)); !slices.Equal(got, want) || s.omitted != 99 {
		t.Errorf("it omits %d, and has %+v", s.omitted, got)
	}
}

func FuzzSnapshot(f *testing.F) {
	f.Add(encode(agentapi.MaxSnapshot, sample...))
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := parseSnapshot(data)
		if err != nil {
			return
		}
		for r := range s.records(networkZone) {
			d := decoder{rest: appendRecord(nil, arrivalZone, r)}
			if role, again := d.record(); again != r || role != arrivalZone {
				t.Errorf("%+v changes when it is encoded again", r)
			}
		}
		for _, r := range (comparison{scope: scopesOf(testMove)[0], current: s, establishedTimeout: 2000}).diff() {
			source, destination := r.Addresses()
			isEnd := func(p netip.Prefix) bool { return p.Contains(source) || p.Contains(destination) }
			if !slices.ContainsFunc(testMove.Addresses, isEnd) || slices.ContainsFunc(testMove.Settled, isEnd) ||
				r.Translated || r.State > conntrack.MaxState || r.Timeout > 2000 {
				t.Errorf("%+v is written", r)
			}
		}
	})
}
