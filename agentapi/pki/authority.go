// Package pki issues and verifies the certificates of servers and nodes, and join tokens.
//
// All keys are derived from one secret that the servers share, so any server can serve any
// agent and nothing has to be stored. Servers and nodes have separate CAs because Open
// vSwitch checks only a certificate's issuer: with one CA, a node could pose as a server.
package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"math/big"
	"strconv"
	"time"
)

// ServerName is the DNS name in every server's certificate.
const ServerName = "kvnet-server"

// clockSkew is how long before its issue a node's certificate is valid.
const clockSkew = time.Hour

// The validity of CAs and server certificates. They last as long as the secret: the end is
// RFC 5280's value for no expiry.
var (
	notBefore = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	notAfter  = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
)

// Authority holds the CAs of a cluster.
type Authority struct {
	servers, nodes ca
	tokenKey       []byte
	verified       verifiedSet
}

type ca struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// NewAuthority derives the CAs from a secret. The same secret always gives the same
// certificates, byte for byte.
func NewAuthority(secret []byte) (*Authority, error) {
	if len(secret) < sha256.Size {
		return nil, fmt.Errorf("derive the CAs: the secret has %d bytes, less than %d", len(secret), sha256.Size)
	}
	var a Authority
	var errs [3]error
	a.servers, errs[0] = deriveCA(secret, "kvnet server CA")
	a.nodes, errs[1] = deriveCA(secret, "kvnet node CA")
	a.tokenKey, errs[2] = hkdf.Key(sha256.New, secret, nil, "kvnet join token", sha256.Size)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fmt.Errorf("derive the CAs: %w", err)
	}
	return &a, nil
}

// deriveCA uses P-256, which every OpenSSL that Open vSwitch is built with accepts.
func deriveCA(secret []byte, name string) (ca, error) {
	scalar, err := hkdf.Key(sha256.New, secret, nil, name, 32)
	if err != nil {
		return ca{}, err
	}
	scalar[0] &= 0x7f // below the order of the curve
	key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), scalar)
	if err != nil {
		return ca{}, err
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotBefore: notBefore, NotAfter: notAfter,
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), deterministicSigner{key})
	if err != nil {
		return ca{}, err
	}
	cert, err := x509.ParseCertificate(der)
	return ca{cert, key}, err
}

// deterministicSigner signs according to RFC 6979.
type deterministicSigner struct{ *ecdsa.PrivateKey }

func (s deterministicSigner) Sign(_ io.Reader, digest []byte, opts crypto.SignerOpts) ([]byte, error) {
	return s.PrivateKey.Sign(nil, digest, opts)
}

// issue signs a certificate for both ends of a connection: servers and nodes each dial and listen.
func (c ca) issue(template *x509.Certificate, key *ecdsa.PublicKey) ([]byte, error) {
	template.KeyUsage = x509.KeyUsageDigitalSignature
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	template.BasicConstraintsValid = true
	return x509.CreateCertificate(rand.Reader, template, c.cert, key, c.key)
}

// ServerCA returns the certificate with which nodes verify servers.
func (a *Authority) ServerCA() *x509.Certificate { return a.servers.cert }

// NodeCAs returns the pool with which servers verify nodes.
func (a *Authority) NodeCAs() *x509.CertPool { return pool(a.nodes.cert) }

func pool(c *x509.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	p.AddCert(c)
	return p
}

// NewKey generates the key of a server or a node.
func NewKey() (*ecdsa.PrivateKey, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }

// IssueServer returns a new key and certificate for a server. The chain includes the CA,
// for agents that know only its Pin.
func (a *Authority) IssueServer() (tls.Certificate, error) {
	key, err := NewKey()
	if err != nil {
		return tls.Certificate{}, err
	}
	der, err := a.servers.issue(&x509.Certificate{
		Subject: pkix.Name{CommonName: ServerName}, DNSNames: []string{ServerName}, NotBefore: notBefore, NotAfter: notAfter,
	}, &key.PublicKey)
	return tls.Certificate{Certificate: [][]byte{der, a.servers.cert.Raw}, PrivateKey: key}, err
}

// Identity is what a node's certificate says.
type Identity struct {
	Node string
	// Created is the creation revision of the node object that a join token enrolled. The
	// certificate renews itself for as long as that object exists. 0: it does not renew itself.
	Created int64
}

// IdentityOf reads the identity from a node's certificate, without verifying it.
func IdentityOf(cert *x509.Certificate) Identity {
	created, _ := strconv.ParseInt(cert.Subject.SerialNumber, 10, 64) // absent means 0
	return Identity{Node: cert.Subject.CommonName, Created: created}
}

// IssueNode returns a certificate (DER) for the key of a certificate request (DER). The
// names in the request are ignored.
func (a *Authority) IssueNode(request []byte, id Identity, now time.Time, lifetime time.Duration) ([]byte, error) {
	csr, err := x509.ParseCertificateRequest(request)
	if err == nil {
		err = csr.CheckSignature()
	}
	if err != nil {
		return nil, fmt.Errorf("certificate request: %w", err)
	}
	key, ok := csr.PublicKey.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P256() {
		return nil, errors.New("certificate request: the key is not ECDSA P-256")
	}
	subject := pkix.Name{CommonName: id.Node}
	if id.Created != 0 {
		subject.SerialNumber = strconv.FormatInt(id.Created, 10)
	}
	return a.nodes.issue(&x509.Certificate{Subject: subject, NotBefore: now.Add(-clockSkew), NotAfter: now.Add(lifetime)}, key)
}

// VerifyNode checks that the node CA issued a certificate and that it is valid at the given time.
func (a *Authority) VerifyNode(cert *x509.Certificate, at time.Time) (Identity, error) {
	if isValidAt(cert, at) && a.verified.has(cert) {
		return IdentityOf(cert), nil
	}
	_, err := cert.Verify(x509.VerifyOptions{Roots: a.NodeCAs(), CurrentTime: at})
	var invalid x509.CertificateInvalidError
	if errors.As(err, &invalid) && invalid.Reason == x509.Expired {
		// The library's text has the current time, and would differ with each attempt.
		err = fmt.Errorf("the certificate is valid only from %s to %s", cert.NotBefore.Format(time.RFC3339), cert.NotAfter.Format(time.RFC3339))
	}
	if err != nil {
		return Identity{}, err
	}
	a.verified.add(cert)
	return IdentityOf(cert), nil
}

// IssueTime is when a node's certificate was issued.
func IssueTime(cert *x509.Certificate) time.Time { return cert.NotBefore.Add(clockSkew) }

// RenewalTime is when half the lifetime of a node's certificate has passed.
func RenewalTime(cert *x509.Certificate) time.Time {
	issued := IssueTime(cert)
	return issued.Add(cert.NotAfter.Sub(issued) / 2)
}

// Pin identifies a CA by the SHA-256 of its public key.
type Pin [sha256.Size]byte

// PinOf returns the pin of a CA.
func PinOf(ca *x509.Certificate) Pin { return sha256.Sum256(ca.RawSubjectPublicKeyInfo) }

// VerifyServer checks that a chain is a server's certificate followed by the pinned CA.
func (p Pin) VerifyServer(chain []*x509.Certificate) error {
	if len(chain) != 2 || PinOf(chain[1]) != p {
		return errors.New("the server's certificate is not from the expected CA")
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: pool(chain[1]), DNSName: ServerName})
	return err
}
