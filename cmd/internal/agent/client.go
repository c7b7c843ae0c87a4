package agent

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"kvnet/cmd/internal/agentapi"
	"kvnet/internal/pki"
)

const (
	connectTimeout = 3 * time.Second
	requestTimeout = agentapi.MaxWait + 10*time.Second
	maxResponse    = 4 << 20
)

// errRefused marks the answer of a server that does not accept the agent's credentials, and a
// server that the agent does not accept.
var errRefused = errors.New("refused")

// request is a request to any server.
type request struct {
	method, path string
	header       http.Header
	body         []byte
	serverCA     pki.Pin
	certificate  *tls.Certificate // may be nil
}

type response struct {
	status   int
	etag     string
	body     []byte
	serverCA *x509.Certificate
}

// client sends each request to one server after another until one answers.
type client struct {
	servers   []string
	preferred string // the address that answered last
}

func (c *client) do(ctx context.Context, r request) (response, error) {
	addresses, failure := c.addresses(ctx)
	for _, address := range addresses {
		resp, err := send(ctx, address, r)
		if err == nil {
			c.preferred = address
			return resp, nil
		}
		if !errors.Is(failure, errRefused) { // a refusal says more than a server that is down
			failure = fmt.Errorf("server %s: %w", address, withoutAddresses(err))
		}
	}
	return response{}, failure
}

// addresses resolves all servers. The error is that of a name that could not be resolved.
func (c *client) addresses(ctx context.Context) (addresses []string, failure error) {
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
	first := slices.Index(addresses, c.preferred)
	if first < 0 {
		first = rand.IntN(len(addresses)) // spreads the agents over the servers
		c.preferred = addresses[first]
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

// open sends a request on a connection of its own, so that the server always sees the current certificate.
func open(ctx context.Context, address string, r request) (*http.Response, error) {
	config := &tls.Config{
		MinVersion:         tls.VersionTLS13,
		InsecureSkipVerify: true, // VerifyConnection checks the chain against the pin
		VerifyConnection: func(s tls.ConnectionState) error {
			if err := r.serverCA.VerifyServer(s.PeerCertificates); err != nil {
				return fmt.Errorf("%w by the agent: %w", errRefused, err)
			}
			return nil
		},
	}
	if r.certificate != nil {
		config.Certificates = []tls.Certificate{*r.certificate}
	}
	transport := &http.Transport{
		DialContext: (&net.Dialer{Timeout: connectTimeout}).DialContext, TLSHandshakeTimeout: 3 * connectTimeout,
		TLSClientConfig: config, DisableKeepAlives: true,
	}
	req, err := http.NewRequestWithContext(ctx, r.method, "https://"+address+r.path, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	req.Header = r.header
	return transport.RoundTrip(req)
}

func send(ctx context.Context, address string, r request) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := open(ctx, address, r)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	switch {
	case err != nil:
		return response{}, err
	case resp.StatusCode == http.StatusForbidden:
		return response{}, fmt.Errorf("%w: %s", errRefused, strings.TrimSpace(string(body)))
	case resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusNotModified:
		return response{}, fmt.Errorf("%s: %s", resp.Status, strings.TrimSpace(string(body)))
	}
	return response{resp.StatusCode, resp.Header.Get("ETag"), body, resp.TLS.PeerCertificates[1]}, nil
}
