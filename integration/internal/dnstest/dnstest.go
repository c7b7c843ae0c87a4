// Package dnstest has an upstream DNS server and a client for labs.
package dnstest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/miekg/dns"

	"kvnet/integration/netns"
)

// The name that every upstream server knows, and its address.
const (
	OutsideName    = "www.example.org"
	OutsideAddress = "192.0.2.80"
)

// NXDomain is what Query returns for a name that does not exist.
const NXDomain = "NXDOMAIN"

// Serve runs an upstream server on UDP port 53 of an address, until the test ends. It also has the given lines of a zone file.
func Serve(t testing.TB, ns *netns.NS, at netip.Addr, lines ...string) {
	t.Helper()
	var known records
	for _, line := range append(lines, OutsideName+" 0 A "+OutsideAddress) {
		rr, err := dns.NewRR(line)
		if err != nil {
			t.Fatal(err)
		}
		known = append(known, rr)
	}
	var conn *net.UDPConn
	err := ns.Bind(func() (err error) {
		conn, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(at, 53)))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = dns.ActivateAndServe(nil, conn, known) // it ends with the socket
	}()
	t.Cleanup(func() {
		_ = conn.Close()
		<-done
	})
}

type records []dns.RR

func (known records) ServeDNS(w dns.ResponseWriter, query *dns.Msg) {
	response := new(dns.Msg).SetReply(query)
	response.RecursionAvailable = true
	response.Rcode = dns.RcodeNameError
	for _, rr := range known {
		if q := query.Question[0]; strings.EqualFold(q.Name, rr.Header().Name) {
			response.Rcode = dns.RcodeSuccess
			if q.Qtype == rr.Header().Rrtype {
				response.Answer = append(response.Answer, dns.Copy(rr))
			}
		}
	}
	if query.IsEdns0() != nil {
		response.SetEdns0(dns.DefaultMsgSize, false)
	}
	_ = w.WriteMsg(response) // the client reports it
}

// Query sends one query, and returns the values of the answer, separated by spaces, or NXDomain.
func Query(ctx context.Context, from *netns.NS, server netip.Addr, name string, kind uint16) (string, error) {
	c, err := dial(ctx, from, server)
	if err != nil {
		return "", err
	}
	defer c.Close()
	if err := c.WriteMsg(new(dns.Msg).SetQuestion(dns.Fqdn(name), kind)); err != nil {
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

// ExpectUnknown checks that kvnet has no address for a name, whether it denies that or forwards it to a server that
// does not respond. A query for a name that it has follows as a marker.
func ExpectUnknown(ctx context.Context, from *netns.NS, server netip.Addr, name, marker string) error {
	c, err := dial(ctx, from, server)
	if err != nil {
		return err
	}
	defer c.Close()
	for _, asked := range []string{name, marker} {
		err := c.WriteMsg(new(dns.Msg).SetQuestion(dns.Fqdn(asked), dns.TypeA))
		if isICMPError(err) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	response, err := c.ReadMsg()
	switch {
	case isICMPError(err):
	case err != nil:
		return fmt.Errorf("queries for %s and %s: %w", name, marker, err)
	case len(response.Answer) > 0 && response.Answer[0].Header().Name == dns.Fqdn(name):
		return fmt.Errorf("%s gets %v", from.Name, response.Answer)
	}
	return nil
}

// isICMPError reports whether a query was forwarded to a host without a server.
func isICMPError(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }

// dial returns a socket with the deadline of ctx.
func dial(ctx context.Context, from *netns.NS, server netip.Addr) (*dns.Conn, error) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return nil, errors.New("a query needs a deadline")
	}
	conn, err := from.Dial(ctx, "udp", netip.AddrPortFrom(server, 53).String())
	if err != nil {
		return nil, err
	}
	if err := conn.SetDeadline(deadline); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return &dns.Conn{Conn: conn}, nil
}
