package agents

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"kvnet/agentapi"
	"kvnet/agentapi/pki"
	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/ovsdb"
)

// enrolled is the identity of w1 in the state of startService.
var enrolled = pki.Identity{Node: "w1", Created: 5}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newAuthority(t *testing.T, secret byte) *pki.Authority {
	t.Helper()
	a, err := pki.NewAuthority(bytes.Repeat([]byte{secret}, 32))
	must(t, err)
	return a
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = ln.Close() })
	return ln
}

// startService serves the workers w1 and w2, whose datapath ids are 1 and 2, and a network with the segment id 7.
func startService(t *testing.T) (s *Service, url string) {
	t.Helper()
	objects := []model.Object{&model.Network{ID: "n", Type: model.NetworkVXLAN, SegmentID: "7"}}
	for name, d := range map[string]model.DPID{"w1": 1, "w2": 2} {
		n := &model.Node{Hostname: name, Type: model.NodeWorker, IntegrationBridge: model.DeviceID(d.String())}
		n.Created = enrolled.Created
		objects = append(objects, n)
	}
	db := state.New()
	must(t, db.Replace(enrolled.Created, objects))
	s, err := New(Config{
		DB: db, Authority: newAuthority(t, 1), CertLifetime: time.Hour, Logger: slog.New(slog.DiscardHandler),
		CatchUp: func(context.Context) error { return nil },
	})
	must(t, err)
	ln := listen(t)
	done := make(chan error, 1)
	go func() { done <- s.Serve(t.Context(), ln) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	testenv.Until(t, "the service has loaded its state", func() bool { return s.sharedSettings() != nil })
	return s, "https://" + ln.Addr().String()
}

// credentials are a node's certificate and the request for it. The zero value presents no certificate.
type credentials struct {
	certificate tls.Certificate
	csr         []byte
}

// newCredentials issues a certificate that lasts a day.
func newCredentials(t *testing.T, a *pki.Authority, id pki.Identity, issued time.Time) credentials {
	t.Helper()
	key, err := pki.NewKey()
	must(t, err)
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	must(t, err)
	der, err := a.IssueNode(csr, id, issued, 24*time.Hour)
	must(t, err)
	return credentials{tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, csr}
}

// config presents the certificate whichever CAs the peer asks for.
func (c credentials) config() *tls.Config {
	return &tls.Config{
		InsecureSkipVerify:   true,
		Certificates:         []tls.Certificate{c.certificate},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c.certificate, nil },
	}
}

// refusal returns the body of a 403, and nothing for another status.
func (c credentials) refusal(t *testing.T, method, url string) string {
	t.Helper()
	body, err := json.Marshal(agentapi.CertificateRequest{CSR: c.csr})
	must(t, err)
	request, err := http.NewRequestWithContext(t.Context(), method, url, bytes.NewReader(body))
	must(t, err)
	client := http.Client{Timeout: testenv.Timeout, Transport: &http.Transport{TLSClientConfig: c.config()}}
	defer client.CloseIdleConnections()
	response, err := client.Do(request)
	must(t, err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusForbidden {
		return ""
	}
	text, err := io.ReadAll(response.Body)
	must(t, err)
	return string(text)
}

func TestEachRouteNeedsAValidCertificateOfACurrentNode(t *testing.T) {
	t.Parallel()
	s, url := startService(t)
	now := time.Now()
	const move = agentapi.MovesPath + "1"
	for _, route := range []struct{ method, path string }{
		{http.MethodPost, agentapi.CertificatePath},
		{http.MethodGet, agentapi.SettingsPath},
		{http.MethodGet, agentapi.NamesPath},
		{http.MethodPut, agentapi.FailurePath},
		{http.MethodPost, agentapi.ConnectionsPath},
		{http.MethodPut, move},
		{http.MethodGet, move},
		{http.MethodPut, move + agentapi.CopyResultSuffix},
	} {
		expect := func(who string, c credentials, want string) {
			t.Helper()
			if got := c.refusal(t, route.method, url+route.path); !strings.Contains(got, want) || want == "" && got != "" {
				t.Errorf("%s %s with %s: the refusal is %q, want %q", route.method, route.path, who, got, want)
			}
		}
		var admitted string
		if strings.HasPrefix(route.path, move) {
			admitted = "such a migration"
		}
		expect("a valid certificate", newCredentials(t, s.c.Authority, enrolled, now), admitted)
		expect("no certificate", credentials{}, "certificate")
		expect("another cluster's", newCredentials(t, newAuthority(t, 2), enrolled, now), "unknown authority")
		expect("a deleted node's", newCredentials(t, s.c.Authority, pki.Identity{Node: "w3", Created: 1}, now), "was deleted")
		expect("a former node's of the same name", newCredentials(t, s.c.Authority, pki.Identity{Node: "w1", Created: 1}, now), "was deleted")
		if route.path != agentapi.CertificatePath { // a host that was off for long may still renew
			expect("an expired one", newCredentials(t, s.c.Authority, enrolled, now.AddDate(0, 0, -2)), "valid only from")
		}
	}
}

// Otherwise deleting a host's pods would not exclude it.
func TestACertificateFromAServiceAccountDoesNotRenewItself(t *testing.T) {
	t.Parallel()
	s, url := startService(t)
	c := newCredentials(t, s.c.Authority, pki.Identity{Node: "w1"}, time.Now())
	if got := c.refusal(t, http.MethodPost, url+agentapi.CertificatePath); !strings.Contains(got, "only with such a token") {
		t.Errorf("the refusal is %q", got)
	}
}

// handshake returns the results of both ends.
func handshake(t *testing.T, client, server *tls.Config) (ofClient, ofServer error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
	defer cancel()
	ln := listen(t)
	dialled, err := net.Dial("tcp", ln.Addr().String())
	must(t, err)
	defer dialled.Close()
	accepted, err := ln.Accept()
	must(t, err)
	defer accepted.Close()
	done := make(chan error, 1)
	go func() { done <- tls.Server(accepted, server).HandshakeContext(ctx) }()
	ofClient = tls.Client(dialled, client).HandshakeContext(ctx)
	return ofClient, <-done
}

func TestOpenFlowAndOVSDBNeedAValidCertificateOfTheCluster(t *testing.T) {
	t.Parallel()
	s, _ := startService(t)
	now := time.Now()
	for name, c := range map[string]credentials{
		"valid":             newCredentials(t, s.c.Authority, enrolled, now),
		"expired":           newCredentials(t, s.c.Authority, enrolled, now.AddDate(0, 0, -2)),
		"another cluster's": newCredentials(t, newAuthority(t, 2), enrolled, now),
	} {
		if _, err := handshake(t, c.config(), s.OpenFlowTLS()); (err == nil) != (name == "valid") {
			t.Errorf("OpenFlow, %s: %v", name, err)
		}
		if err, _ := handshake(t, s.nodeTLS("w1"), c.config()); (err == nil) != (name == "valid") {
			t.Errorf("OVSDB, %s: %v", name, err)
		}
	}
	if _, err := handshake(t, credentials{}.config(), s.OpenFlowTLS()); err == nil {
		t.Error("OpenFlow needs no certificate")
	}
	if err, _ := handshake(t, s.nodeTLS("w2"), newCredentials(t, s.c.Authority, enrolled, now).config()); err == nil {
		t.Error("the certificate of w1 is valid for the OVSDB of w2")
	}
}

func TestANodeOwnsOnlyItsOwnBridges(t *testing.T) {
	t.Parallel()
	s, _ := startService(t)
	owners := map[model.DPID]string{1: "w1", 2: "w2", model.TenantDPID("w1", 7): "w1", model.TenantDPID("w2", 7): "w2", model.TenantDPID("deleted", 7): ""}
	for d, owner := range owners {
		for _, node := range []string{"w1", "w2", "deleted"} {
			if got := s.OwnsSwitch(node, d); got != (node == owner) {
				t.Errorf("%s owns %s, the switch of %q: %t", node, d, owner, got)
			}
		}
	}
}

func TestOVSDBFallsBackToPlaintextOnlyIfThatIsAllowed(t *testing.T) {
	t.Parallel()
	for _, tlsOnly := range []bool{false, true} {
		t.Run(fmt.Sprint("TLSOnly=", tlsOnly), func(t *testing.T) {
			// A port reports its connection before it closes it, and so before the dial fails.
			serve := func() (netip.AddrPort, chan struct{}) {
				ln := listen(t)
				dialled := make(chan struct{}, 1)
				go func() {
					if conn, err := ln.Accept(); err == nil {
						dialled <- struct{}{}
						_ = conn.Close()
					}
				}()
				return netip.MustParseAddrPort(ln.Addr().String()), dialled
			}
			agent, _ := serve()
			plaintext, dialled := serve()
			s := &Service{c: Config{Settings: agentapi.Settings{TLSOnly: tlsOnly, OVSDBPort: agent.Port()}}}
			session, _, err := s.DialOVSDB(t.Context(), "w1", ovsdb.Remote{Method: "tcp", Address: plaintext.String()}, ovsdb.Config{})
			if err == nil {
				session.Close()
			}
			if fellBack := err == nil || len(dialled) > 0; fellBack == tlsOnly {
				t.Errorf("the plaintext port was dialled: %t", fellBack)
			}
		})
	}
}

// Checking a signature allocates, so allocations count the checks. AllocsPerRun does not count its first call.
func TestANewLeaderChecksNoSignatureOfAHostWhoseSwitchIsConnected(t *testing.T) {
	s := &Service{c: Config{Authority: newAuthority(t, 1)}}
	var err error
	s.certificate, err = s.c.Authority.IssueServer()
	must(t, err)
	const hosts = 20
	var states []tls.ConnectionState
	for range hosts + 1 {
		c := newCredentials(t, s.c.Authority, enrolled, time.Now())
		_, err := handshake(t, c.config(), s.OpenFlowTLS())
		must(t, err)
		cert, err := x509.ParseCertificate(c.certificate.Certificate[0])
		must(t, err)
		states = append(states, tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}})
	}
	verify := s.nodeTLS("w1").VerifyConnection
	got := testing.AllocsPerRun(hosts, func() {
		must(t, verify(states[0]))
		states = states[1:]
	})
	if got > 0 {
		t.Errorf("verifying a host's OVSDB allocates %.0f times", got)
	}
}
