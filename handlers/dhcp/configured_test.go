package dhcp_test

import (
	"bytes"
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gopacket/gopacket/layers"

	"kvnet/model"
	"kvnet/model/decide"
)

const optTFTPServer, optBootFile layers.DHCPOpt = 66, 67

var allOptions = model.DHCPOptions{
	HostName: true, DomainName: "red.test", SearchDomains: []string{"red.test", "test"},
	NTPServers: []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")},
	BootServer: netip.MustParseAddr("192.168.10.5"), BootFile: "boot.0",
}

func (l *lab) changePort(change func(*model.Port)) {
	p := *l.DB.Snapshot().PortByKey(vmF)
	change(&p)
	l.Put(&p)
}

func TestAClientGetsTheConfiguredOptionsThatItRequests(t *testing.T) {
	l := newLab(t)
	l.changePort(func(p *model.Port) { p.VMName = "web" })
	plain := l.ask(query{kind: layers.DHCPMsgTypeDiscover}).codes()
	l.network(func(n *model.Network) { n.DHCPOptions = allOptions })
	want := map[layers.DHCPOpt]string{
		layers.DHCPOptHostname: "web", layers.DHCPOptDomainName: "red.test", layers.DHCPOptDomainSearch: "\x03red\x04test\x00\x04test\x00",
		layers.DHCPOptNTPServers: "\x0a\x00\x00\x01\x0a\x00\x00\x02", optTFTPServer: "192.168.10.5", optBootFile: "boot.0",
	}
	for code, value := range want {
		r := l.ask(query{kind: layers.DHCPMsgTypeRequest, parameters: []byte{byte(code)}})
		if got := string(r.option(code)); got != value || len(r.codes()) != len(plain)+1 {
			t.Errorf("option %d is %q among %v, want only %q added to %v", code, got, r.codes(), value, plain)
		}
		if file := string(bytes.TrimRight(r.dhcp.File, "\x00")); file != "boot.0" || r.dhcp.NextServerIP.String() != "192.168.10.5" {
			t.Errorf("the header names %q on %s", file, r.dhcp.NextServerIP)
		}
	}
	if got := l.ask(query{kind: layers.DHCPMsgTypeDiscover}).codes(); len(got) != len(plain)+len(want) {
		t.Errorf("a client without a request list gets %v", got)
	}
}

func TestTheHostNameIsADNSLabel(t *testing.T) {
	l := newLab(t)
	l.network(func(n *model.Network) { n.DHCPOptions.HostName = true })
	long := strings.Repeat("a", 62)
	for name, want := range map[string]string{"Web-1": "Web-1", "db.prod": "db", "_my vm$(x)\n": "my-vm--x", "größe": "gr--e", long + "-b": long, "...": ""} {
		l.changePort(func(p *model.Port) { p.VMName = name })
		r := l.ask(query{kind: layers.DHCPMsgTypeDiscover})
		if got := string(r.option(layers.DHCPOptHostname)); got != want || want == "" && slices.Contains(r.codes(), int(layers.DHCPOptHostname)) {
			t.Errorf("VM %q gets the host name %q, want %q", name, got, want)
		}
	}
}

func TestConfiguredOptionsDisplaceNoRouteAndFitTheMessage(t *testing.T) {
	for routes := range 45 {
		l := newLab(t)
		l.network(func(n *model.Network) {
			for i := range routes {
				n.HostRoutes = append(n.HostRoutes, model.HostRoute{Destination: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 1, byte(i), 0}), 24)})
			}
		})
		q := query{kind: layers.DHCPMsgTypeDiscover, maxSize: 576}
		before := l.ask(q)
		l.network(func(n *model.Network) { n.DHCPOptions = allOptions })
		after := l.ask(q)
		if after.ip.Length > 576 || !bytes.Equal(after.option(layers.DHCPOptClasslessStaticRoute), before.option(layers.DHCPOptClasslessStaticRoute)) {
			t.Errorf("with %d routes the datagram has %d bytes, and the options %v", routes, after.ip.Length, after.codes())
		}
	}
}

// recorder decides as the leader does.
type recorder struct {
	*lab
	writes int
}

func (r *recorder) Declined(_ context.Context, mac model.MAC, ip netip.Addr) error {
	if st := decide.Declined(r.DB.Snapshot(), mac, ip); st != nil {
		r.Put(st)
		r.writes++
	}
	return nil
}

func TestADeclineIsRecordedUntilTheVMKeepsALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &recorder{lab: newLab(t)}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = l.responder.RecordDeclines(ctx, l) })
		defer running.Wait()
		defer cancel()
		step := func(what string, q query, wait time.Duration, declined bool, writes int) {
			t.Helper()
			l.ask(q)
			time.Sleep(wait)
			synctest.Wait()
			db := l.DB.Snapshot()
			if p := db.PortByKey(vmF); db.PortStatus(p).Declines(p) != declined || l.writes != writes {
				t.Fatalf("%s: status %+v after %d writes, want declined %t after %d", what, db.PortStatus(p), l.writes, declined, writes)
			}
		}
		decline, request := query{kind: layers.DHCPMsgTypeDecline, requested: "192.168.10.31"}, query{kind: layers.DHCPMsgTypeRequest}
		step("another address", query{kind: layers.DHCPMsgTypeDecline, requested: "192.168.10.32"}, time.Second, false, 0)
		step("decline", decline, time.Hour, true, 1)
		step("the client probes", request, 10*time.Second, true, 1)
		step("and declines again", decline, time.Hour, true, 1)
		step("a NAK", query{kind: layers.DHCPMsgTypeRequest, requested: "192.168.10.32"}, time.Hour, true, 1)
		step("it keeps the lease", request, time.Minute, false, 2)
		step("decline", decline, time.Second, true, 3)

		db := l.DB.Snapshot()
		if st := decide.PlaceUnmanaged(db, db.PortByKey(vmF)); !st.Declines(db.PortByKey(vmF)) {
			t.Errorf("a later decision drops the decline: %+v", st)
		}
		l.changePort(func(p *model.Port) { p.IP = p.IP.Next() })
		db = l.DB.Snapshot()
		if st := decide.PlaceUnmanaged(db, db.PortByKey(vmF)); st != nil {
			t.Errorf("the port has another address, and the status %+v", st)
		}
	})
}
