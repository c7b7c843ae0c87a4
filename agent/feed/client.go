package feed

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvnet/agent/statedir"
	"kvnet/agentapi"
	"kvnet/agentapi/pki"
)

const (
	connectTimeout = 3 * time.Second
	requestTimeout = agentapi.MaxWait + 10*time.Second
	reportTimeout  = 10 * time.Second
	maxResponse    = 4 << 20
)

// errRefused marks the answer of a server that does not accept the agent's credentials, and a
// server that the agent does not accept.
var errRefused = errors.New("refused")

var errNotEnrolled = errors.New("the node has no certificate yet")

// Request is a request to any server.
type Request struct {
	Method, Path string
	Body         []byte

	header http.Header
	// token replaces the node's certificate, unless it is nil.
	token *bearer
	// repeated says that the next request follows at once, so the connection is kept while the certificate stays the same.
	repeated bool
}

// Response is one with the status 200 or 304.
type Response struct {
	Status int
	Body   []byte

	header   http.Header
	serverCA *x509.Certificate
}

// Client sends requests with the node's current certificate. It is safe for concurrent use.
type Client struct {
	servers     []string
	credentials func() *statedir.Credentials
	preferred   atomic.Value // the address that responded last
	kept        atomic.Pointer[keptTransport]
}

// keptTransport has the connection of the repeated requests.
type keptTransport struct {
	*http.Transport
	credentials *statedir.Credentials
}

// Do sends a request to one server after another until one responds.
func (c *Client) Do(ctx context.Context, r Request) (Response, error) {
	addresses, failure := c.Addresses(ctx)
	for _, address := range addresses {
		resp, err := c.send(ctx, address, r)
		if err == nil {
			c.preferred.Store(address)
			return resp, nil
		}
		if !errors.Is(failure, errRefused) { // a refusal says more than a server that is down
			failure = fmt.Errorf("server %s: %w", address, withoutAddresses(err))
		}
	}
	return Response{}, failure
}

// SendToAll sends some requests, in order, to all servers at once. It is for reports, because any server may come to lead.
func (c *Client) SendToAll(ctx context.Context, requests ...Request) error {
	addresses, lookupErr := c.Addresses(ctx)
	failures := make([]error, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, reportTimeout)
			defer cancel()
			for _, r := range requests {
				if _, err := c.send(ctx, address, r); err != nil {
					failures[i] = fmt.Errorf("server %s: %w", address, err)
					return
				}
			}
		})
	}
	wg.Wait()
	return errors.Join(append(failures, lookupErr)...)
}

// Addresses resolves all servers. The error is that of a name that could not be resolved.
func (c *Client) Addresses(ctx context.Context) (addresses []string, failure error) {
	for _, server := range c.servers {
		host, port, _ := net.SplitHostPort(server) // validated
		lookupCtx, cancel := context.WithTimeout(ctx, requestTimeout)
		hosts, err := net.DefaultResolver.LookupHost(lookupCtx, host)
		cancel()
		if err != nil {
			failure = fmt.Errorf("--server: %w", err)
		}
		for _, h := range hosts {
			addresses = append(addresses, net.JoinHostPort(h, port))
		}
	}
	slices.Sort(addresses)
	if len(addresses) == 0 {
		return nil, failure
	}
	preferred, _ := c.preferred.Load().(string)
	first := slices.Index(addresses, preferred)
	if first < 0 {
		first = rand.IntN(len(addresses)) // spreads the agents over the servers
		c.preferred.Store(addresses[first])
	}
	return slices.Concat(addresses[first:], addresses[:first]), failure
}

// withoutAddresses drops the local port from a network error, so that a lasting failure has one text.
func withoutAddresses(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Err
	}
	return err
}

// Open sends a request on a connection that was made with the current certificate.
func (c *Client) Open(ctx context.Context, address string, r Request) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, r.Method, "https://"+address+r.Path, bytes.NewReader(r.Body))
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, r.header)
	creds := c.credentials()
	switch {
	case r.token != nil:
		req.Header.Set("Authorization", "Bearer "+r.token.text)
		return newTransport(tlsConfig(r.token.serverCA)).RoundTrip(req)
	case creds == nil:
		return nil, errNotEnrolled
	}
	if kept := c.kept.Load(); r.repeated && kept != nil && kept.credentials == creds {
		return kept.RoundTrip(req)
	}
	transport := newTransport(tlsConfig(pki.PinOf(creds.ServerCA), creds.Certificate))
	if r.repeated {
		transport.DisableKeepAlives = false
		c.kept.Store(&keptTransport{transport, creds})
	}
	return transport.RoundTrip(req)
}

func newTransport(config *tls.Config) *http.Transport {
	return &http.Transport{
		DialContext: (&net.Dialer{Timeout: connectTimeout}).DialContext, TLSHandshakeTimeout: 3 * connectTimeout,
		TLSClientConfig: config, DisableKeepAlives: true, IdleConnTimeout: connectTimeout,
	}
}

func tlsConfig(serverCA pki.Pin, certificates ...tls.Certificate) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		Certificates:       certificates,
		InsecureSkipVerify: true, // VerifyConnection checks the chain against the pin
		VerifyConnection: func(s tls.ConnectionState) error {
			if err := serverCA.VerifyServer(s.PeerCertificates); err != nil {
				return fmt.Errorf("%w by the agent: %w", errRefused, err)
			}
			return nil
		},
	}
}

func (c *Client) send(ctx context.Context, address string, r Request) (Response, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := c.Open(ctx, address, r)
	if err != nil {
		return Response{}, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	switch {
	case err != nil:
		return Response{}, err
	case resp.StatusCode == http.StatusForbidden:
		return Response{}, fmt.Errorf("%w: %s", errRefused, strings.TrimSpace(string(body)))
	case resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusNotModified:
		return Response{}, fmt.Errorf("%s: %s", resp.Status, strings.TrimSpace(string(body)))
	}
	return Response{resp.StatusCode, body, resp.Header, resp.TLS.PeerCertificates[1]}, nil
}
