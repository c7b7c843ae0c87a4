package pemfiles

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"

	"kvnet/internal/reread"
	"kvnet/internal/textfile"
)

// Files names the files: a certificate with its key, and the authority that signs the
// certificates of the others. All three are needed.
type Files struct{ Cert, Key, CA string }

// Follow reads the files, and again when they change. settings turns what is in them into
// the settings of one side. what names the peers, as in "switches".
func (f Files) Follow(what string, log *slog.Logger, settings func(tls.Certificate, *x509.CertPool) *tls.Config) (*reread.Value[*tls.Config], error) {
	if f.Cert == "" || f.Key == "" || f.CA == "" {
		return nil, errors.New("TLS for " + what + " needs a certificate, its key and a CA")
	}
	load := func() (*tls.Config, error) {
		pair, err := KeyPair(f.Cert, f.Key)
		if err != nil {
			return nil, fmt.Errorf("%s with the key %s: %w", f.Cert, f.Key, err)
		}
		pool, err := CertPool(f.CA)
		if err != nil {
			return nil, err
		}
		return settings(pair, pool), nil
	}
	return reread.New("the certificate for "+what, log, load, f.Cert, f.Key, f.CA)
}

// KeyPair is tls.LoadX509KeyPair for files in any encoding that package textfile reads.
func KeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := textfile.Read(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := textfile.Read(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// CertPool reads the certificates of a CA file.
func CertPool(file string) (*x509.CertPool, error) {
	text, err := textfile.Read(file)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s: it contains no CA certificate (PEM)", file)
	}
	return pool, nil
}
