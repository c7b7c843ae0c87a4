package capture

import (
	"crypto/tls"
	"net"
	"testing"

	"kvnet/agentapi/pki"
)

func TestEvenAServerNeedsTLS13(t *testing.T) {
	t.Parallel()
	authority, err := pki.NewAuthority(make([]byte, 32))
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := authority.IssueServer()
	if err != nil {
		t.Fatal(err)
	}
	s := NewServer(Config{Credentials: func() (*tls.Certificate, pki.Pin) { return &certificate, pki.PinOf(authority.ServerCA()) }})
	for version, admitted := range map[uint16]bool{tls.VersionTLS12: false, tls.VersionTLS13: true} {
		dialled, accepted := net.Pipe()
		done := make(chan error, 1)
		go func() { done <- tls.Server(accepted, s.tlsConfig()).Handshake() }()
		_ = tls.Client(dialled, &tls.Config{MaxVersion: version, Certificates: []tls.Certificate{certificate}, InsecureSkipVerify: true}).Handshake()
		_ = dialled.Close()
		if err := <-done; (err == nil) != admitted {
			t.Errorf("%s: %v, want admitted=%t", tls.VersionName(version), err, admitted)
		}
	}
}
