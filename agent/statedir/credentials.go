package statedir

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// The files of the Credentials.
const (
	// KeyPairFile has the key and the certificate together, so that one rename replaces both.
	KeyPairFile  = "node.pem"
	ServerCAFile = "server-ca.pem"
)

// Credentials are a node's key and certificate, and the CA of the servers.
type Credentials struct {
	tls.Certificate
	ServerCA *x509.Certificate
}

// ReadCredentials returns nil if the node has not enrolled.
func (d Dir) ReadCredentials() (*Credentials, error) {
	pair, err := tls.LoadX509KeyPair(d.Path(KeyPairFile), d.Path(KeyPairFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", d.Path(KeyPairFile), err)
	}
	text, err := os.ReadFile(d.Path(ServerCAFile))
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("%s has no certificate", d.Path(ServerCAFile))
	}
	ca, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", d.Path(ServerCAFile), err)
	}
	return &Credentials{pair, ca}, nil
}

// WriteCredentials stores the credentials for the user that runs Open vSwitch, which reloads
// them for new connections.
func (d Dir) WriteCredentials(c *Credentials, reader Owner) error {
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		return err
	}
	encode := func(kind string, der []byte) []byte { return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}) }
	if err := d.write(ServerCAFile, encode("CERTIFICATE", c.ServerCA.Raw), reader); err != nil {
		return err
	}
	return d.write(KeyPairFile, append(encode("PRIVATE KEY", key), encode("CERTIFICATE", c.Leaf.Raw)...), reader)
}
