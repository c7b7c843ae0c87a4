package ovsdb

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"

	"kvnet/internal/pemfiles"
)

// TLSFiles names the PEM files for databases over TLS: this server's certificate with
// its key, and the authority that signs the hosts' certificates. All three are
// needed.
type TLSFiles = pemfiles.Files

// NewTLS returns the settings for new connections (Config.TLS). Files that change are
// read again, and count for the next connection.
func NewTLS(f TLSFiles, log *slog.Logger) (func() *tls.Config, error) {
	files, err := f.Follow("databases", log, func(pair tls.Certificate, authority *x509.CertPool) *tls.Config {
		return &tls.Config{
			MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair},
			// The certificates that ovs-pki makes hold no address. As Open vSwitch itself
			// does, this checks who signed the certificate, not the name in it.
			InsecureSkipVerify: true,
			VerifyConnection:   func(s tls.ConnectionState) error { return verify(s, authority) },
		}
	})
	if err != nil {
		return nil, err
	}
	return files.Get, nil
}

// verify checks that the authority has signed the server's certificate.
func verify(s tls.ConnectionState, pool *x509.CertPool) error {
	if len(s.PeerCertificates) == 0 {
		return errors.New("it presents no certificate")
	}
	between := x509.NewCertPool()
	for _, c := range s.PeerCertificates[1:] {
		between.AddCert(c)
	}
	_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{
		Roots: pool, Intermediates: between,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	})
	if err != nil {
		return fmt.Errorf("its certificate is refused: %w", err)
	}
	return nil
}
