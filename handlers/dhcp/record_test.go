package dhcp

import (
	"net/netip"
	"testing"
	"time"

	"kvnet/handlers/internal/handlertest"
)

func TestRecordsOfFormat1Open(t *testing.T) {
	ip := netip.MustParseAddr
	prefix := netip.MustParsePrefix
	handlertest.WantStoredRecord(t, "testdata/format-1-ipv4.hex", record4{
		IP: ip("10.0.0.11"), Prefix: prefix("10.0.0.0/24"), Server: ip("10.0.0.1"), Lease: 24 * time.Hour, Renew: time.Hour, MTU: 1450,
		DefaultRoute: true, Routes: []route{{prefix("10.1.0.0/16"), ip("10.0.0.2")}, {Destination: prefix("10.2.0.0/16")}},
		DNSServers: []netip.Addr{ip("10.0.0.53")}, HostName: "web", DomainName: "red.test", SearchDomains: []string{"test"},
		NTPServers: []netip.Addr{ip("10.0.0.123")}, BootServer: ip("10.0.0.69"), BootFile: "pxelinux.0",
	})
	handlertest.WantStoredRecord(t, "testdata/format-1-ipv6.hex", record6{
		IP: ip("fd00::11"), Managed: true, Server: ip("fe80::a00:1"), Lease: 24 * time.Hour, Renew: time.Hour,
		Advertisement: []byte("a frame that is sent unchanged"), DNSServers: []netip.Addr{ip("fd00::53")}, SearchDomains: []string{"test"}, FQDN: "web.red.test",
	})
}
