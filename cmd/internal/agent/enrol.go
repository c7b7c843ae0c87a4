package agent

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"kvnet/cmd/internal/agentapi"
	"kvnet/internal/pause"
	"kvnet/internal/pki"
)

const (
	minRetryDelay = 500 * time.Millisecond
	maxRetryDelay = 5 * time.Second
)

// followServers keeps the certificate and the settings current until ctx ends.
func (a *agent) followServers(ctx context.Context, source tokenSource) {
	c := &client{servers: a.c.Servers}
	var etag string
	var refused bool // the certificate, at the last request for settings
	var renewAt time.Time
	if creds := a.credentials.Load(); creds != nil {
		renewAt = pki.RenewalTime(creds.Leaf)
	}
	for delay := minRetryDelay; ; {
		var enrolErr, settingsErr error
		var issued *credentials
		if a.hasTokenForAnotherNode() {
			issued, enrolErr = enrolWithToken(ctx, c, source)
		}
		if issued == nil && (refused || !time.Now().Before(renewAt)) {
			issued, enrolErr = a.enrol(ctx, c, source)
		}
		if issued != nil {
			// The lower bound holds back a host whose clock is far ahead.
			renewAt = time.Now().Add(max(time.Until(pki.RenewalTime(issued.Leaf)), time.Second))
			a.credentials.Store(issued)
			a.metrics.renewals.Inc()
			a.log.Info("certificate received", "node", pki.IdentityOf(issued.Leaf).Node, "expires", issued.Leaf.NotAfter)
			a.signalChange()
		}
		if ctx.Err() != nil {
			return
		}
		a.status.record(taskCertificate, enrolErr)
		if creds := a.credentials.Load(); creds != nil {
			wait := time.Until(renewAt)
			if enrolErr != nil {
				etag, wait = "", requestTimeout // an immediate answer, so that the next attempt is soon
			}
			etag, settingsErr = a.fetchSettings(ctx, c, creds, etag, wait)
			if ctx.Err() != nil {
				return
			}
			refused = errors.Is(settingsErr, errRefused)
			a.status.record(taskSettings, settingsErr)
		}
		if enrolErr == nil && settingsErr == nil {
			delay = minRetryDelay
			continue
		}
		if !pause.For(ctx, delay) {
			return
		}
		delay = min(2*delay, maxRetryDelay)
	}
}

// enrol gets a certificate for a new key: with the present certificate if that renews itself,
// and otherwise with a token.
func (a *agent) enrol(ctx context.Context, c *client, source tokenSource) (*credentials, error) {
	var renewErr error
	if old := a.credentials.Load(); old != nil && pki.IdentityOf(old.Leaf).Created != 0 {
		var creds *credentials
		creds, renewErr = requestCertificate(ctx, c, request{header: http.Header{}, serverCA: pki.PinOf(old.serverCA), certificate: &old.Certificate})
		if !errors.Is(renewErr, errRefused) {
			return creds, renewErr
		}
	}
	creds, err := enrolWithToken(ctx, c, source)
	if err != nil && renewErr != nil {
		err = fmt.Errorf("%w; with a token: %w", renewErr, err)
	}
	return creds, err
}

// hasTokenForAnotherNode is true on a copy of a node's disk that is to become a new node.
func (a *agent) hasTokenForAnotherNode() bool {
	creds := a.credentials.Load()
	node := a.c.nodeOfToken()
	return creds != nil && node != "" && node != pki.IdentityOf(creds.Leaf).Node
}

func enrolWithToken(ctx context.Context, c *client, source tokenSource) (*credentials, error) {
	token, serverCA, err := source(ctx)
	if err != nil {
		return nil, err
	}
	return requestCertificate(ctx, c, request{header: http.Header{"Authorization": {"Bearer " + token}}, serverCA: serverCA})
}

// requestCertificate completes and sends a request that has its credentials set.
func requestCertificate(ctx context.Context, c *client, r request) (*credentials, error) {
	key, err := pki.NewKey()
	if err != nil {
		return nil, err
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, err
	}
	r.method, r.path = http.MethodPost, agentapi.CertificatePath
	if r.body, err = json.Marshal(agentapi.CertificateRequest{CSR: csr}); err != nil {
		return nil, err
	}
	resp, err := c.do(ctx, r)
	if err != nil {
		return nil, err
	}
	var issued agentapi.CertificateResponse
	if err := json.Unmarshal(resp.body, &issued); err != nil {
		return nil, fmt.Errorf("the server's response: %w", err)
	}
	leaf, err := x509.ParseCertificate(issued.Certificate)
	if err != nil {
		return nil, fmt.Errorf("the server's response: %w", err)
	}
	return &credentials{tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}, resp.serverCA}, nil
}

// fetchSettings waits for settings that differ from etag, and returns the tag of the current
// ones. After an error that is empty, so that the next request is answered at once.
func (a *agent) fetchSettings(ctx context.Context, c *client, creds *credentials, etag string, wait time.Duration) (string, error) {
	if etag == "" {
		wait = max(wait, requestTimeout) // the answer is immediate, and must not be cut off
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	resp, err := c.do(ctx, request{
		method: http.MethodGet, path: agentapi.SettingsPath, header: http.Header{"If-None-Match": {etag}},
		serverCA: pki.PinOf(creds.serverCA), certificate: &creds.Certificate,
	})
	if etag != "" && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return etag, nil // time to renew
	}
	if err != nil {
		return "", err
	}
	if resp.status == http.StatusNotModified {
		return etag, nil
	}
	var settings agentapi.Settings
	if err := json.Unmarshal(resp.body, &settings); err != nil {
		return "", fmt.Errorf("the server's response: %w", err)
	}
	// Servers up to v0.6.0 do not say that their store is provisional, but an empty one is.
	if old := a.settings.Load(); old != nil && (settings.Provisional || len(settings.NodeAddresses) == 0) {
		keepProtections(&settings, old)
		if settings.Provisional {
			keepUplinks(&settings, old)
		}
	}
	a.settings.Store(&settings)
	a.signalChange()
	return resp.etag, nil
}

// keepProtections adds the former tunnel filter and conntrack limits to settings, because the switches still forward by the former rules.
func keepProtections(s, former *agentapi.Settings) {
	s.NodeAddresses = union(s.NodeAddresses, former.NodeAddresses, netip.Addr.Compare)
	s.TunnelTCPPorts = union(s.TunnelTCPPorts, former.TunnelTCPPorts, cmp.Compare)
	s.Zones = union(s.Zones, former.Zones, cmp.Compare)
	if former.Namespaces != nil { // a rebuilt store numbers the zones differently
		s.Namespaces = former.Namespaces
	}
	// A new store names the standard ports until it has chosen some, and those may be the pod network's.
	// On a node, the filter also has the ports of the switch.
	if !s.ManagementIP.IsValid() {
		s.TunnelUDPPorts = former.TunnelUDPPorts
	}
}

// keepUplinks adds the former uplinks to settings. A partly rebuilt store may have the node without them, and their veth
// pairs still carry traffic.
func keepUplinks(s, former *agentapi.Settings) {
	s.Uplinks = union(s.Uplinks, former.Uplinks, cmp.Compare)
	s.UplinkIPv6 = s.UplinkIPv6 || former.UplinkIPv6
	if former.Egress != nil {
		s.Egress = former.Egress
		s.EgressRouters = former.EgressRouters
	}
}

func union[T comparable](a, b []T, compare func(T, T) int) []T {
	all := slices.Concat(a, b)
	slices.SortFunc(all, compare)
	return slices.Compact(all)
}
