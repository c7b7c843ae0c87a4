// Package dnstest has an upstream DNS server and a client for labs.
package dnstest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"kvnet/integration/netns"
)

// The one name that an upstream server knows, and its address.
const (
	OutsideName    = "www.example.org"
	OutsideAddress = "192.0.2.80"
)

// NXDomain is what Query returns for a name that does not exist.
const NXDomain = "NXDOMAIN"

// Serve runs an upstream server on UDP port 53 of an address, until the test ends.
func Serve(t testing.TB, ns *netns.NS, at netip.Addr) {
	t.Helper()
	var conn *net.UDPConn
	err := ns.Do(func() (err error) {
		conn, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(at, 53)))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = dns.ActivateAndServe(nil, conn, dns.HandlerFunc(respond)) // it ends with the socket
	}()
	t.Cleanup(func() {
		_ = conn.Close()
		<-done
	})
}

func respond(w dns.ResponseWriter, query *dns.Msg) {
	response := new(dns.Msg).SetReply(query)
	response.RecursionAvailable = true
	switch q := query.Question[0]; {
	case !strings.EqualFold(q.Name, OutsideName+"."):
		response.Rcode = dns.RcodeNameError
	case q.Qtype == dns.TypeA:
		response.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.ParseIP(OutsideAddress)}}
	}
	if query.IsEdns0() != nil {
		response.SetEdns0(dns.DefaultMsgSize, false)
	}
	_ = w.WriteMsg(response) // the client reports it
}

// Query sends one query, and returns the values of the answer, separated by spaces, or NXDomain.
func Query(ctx context.Context, from *netns.NS, server netip.Addr, name string, kind uint16) (string, error) {
	conn, err := from.Dial(ctx, "udp", netip.AddrPortFrom(server, 53).String())
	if err != nil {
		return "", err
	}
	defer conn.Close()
	deadline, ok := ctx.Deadline()
	if !ok {
		return "", errors.New("a query needs a deadline")
	}
	c := &dns.Conn{Conn: conn}
	if err := errors.Join(c.SetDeadline(deadline), c.WriteMsg(new(dns.Msg).SetQuestion(dns.Fqdn(name), kind))); err != nil {
		return "", err
	}
	response, err := c.ReadMsg()
	switch {
	case err != nil:
		return "", fmt.Errorf("query for %s: %w", name, err)
	case response.Rcode != dns.RcodeSuccess:
		return dns.RcodeToString[response.Rcode], nil
	}
	var values []string
	for _, rr := range response.Answer {
		values = append(values, dns.Field(rr, 1))
	}
	return strings.Join(values, " "), nil
}

// Expect is Query with an error for any other result.
func Expect(ctx context.Context, from *netns.NS, server netip.Addr, name string, kind uint16, want string) error {
	got, err := Query(ctx, from, server, name, kind)
	if err == nil && got != want {
		err = fmt.Errorf("%s %s is %q for %s, want %q", dns.TypeToString[kind], name, got, from.Name, want)
	}
	return err
}
