package conntrack

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testns"
)

func TestMain(m *testing.M) { testns.Main(m) }

func TestOnlyClosedConnectionsOfTheNamedZonesAreDeleted(t *testing.T) {
	testenv.NeedRoot(t)
	testenv.NeedPrograms(t, "nft")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	if out, err := exec.Command("nft", `add table inet t; add chain inet t zones { type filter hook output priority raw; }
		add rule inet t zones tcp sport 7 ct zone set 7; add rule inet t zones tcp dport 7 ct zone set 7
		add rule inet t zones tcp sport 8 ct zone set 8; add rule inet t zones tcp dport 8 ct zone set 8
		add chain inet t track { type filter hook output priority filter; }; add rule inet t track ct state new`).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, address := range []string{"127.0.0.1:7", "127.0.0.1:8", "[::1]:7", "[::1]:8"} {
		l, err := net.Listen("tcp", address)
		must(err)
		defer l.Close()
		for i := range 300 {
			client, err := net.Dial("tcp", address)
			must(err)
			defer client.Close()
			server, err := l.Accept()
			must(err)
			defer server.Close()
			if i >= 100 {
				must(client.Close())
				_, err := io.ReadAll(server)
				must(errors.Join(err, server.Close()))
			}
		}
	}
	expect := func(zone uint16, want count) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
			counts, err := countZones(func(entry) {})
			must(err)
			if counts[zone] == want {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("zone %d has %+v, want %+v", zone, counts[zone], want)
			}
		}
	}
	expect(7, count{all: 600, closed: 400})
	must(deleteClosed(map[uint16]bool{7: true}))
	expect(7, count{all: 200})
	expect(8, count{all: 600, closed: 400})
}

func tcpEntry(state byte) []byte {
	info := nl.NewRtAttr(nl.CTA_PROTOINFO|unix.NLA_F_NESTED, nil)
	info.AddRtAttr(nl.CTA_PROTOINFO_TCP|unix.NLA_F_NESTED, nil).AddRtAttr(nl.CTA_PROTOINFO_TCP_STATE, []byte{state})
	return slices.Concat(make([]byte, nl.SizeofNfgenmsg), nl.NewRtAttr(nl.CTA_TUPLE_ORIG|unix.NLA_F_NESTED, []byte("tuple")).Serialize(),
		nl.NewRtAttr(nl.CTA_ZONE, []byte{0xc0, 1}).Serialize(), info.Serialize())
}

func TestOnlyTimeWaitAndCloseAreClosed(t *testing.T) {
	for state := range byte(10) {
		e := parseEntry(tcpEntry(state))
		if e.zone != 49153 || string(e.tuple) != "tuple" || e.closed != (state == 7 || state == 8) {
			t.Errorf("state %d: %+v", state, e)
		}
	}
}

func FuzzParseEntry(f *testing.F) {
	f.Add(tcpEntry(tcpTimeWait))
	f.Fuzz(func(t *testing.T, message []byte) {
		parseRecord(message)
		flowOf(parseEntry(message), netip.MustParsePrefix("169.254.192.1/18"))
		if e := parseEntry(message); !bytes.Contains(message, e.tuple) || !bytes.Contains(message, e.id) {
			t.Errorf("%+v is not from the message", e)
		}
	})
}
