package pki

import (
	"crypto/sha256"
	"crypto/x509"
	"sync"
	"time"
)

// maxVerified is far more than the nodes of a cluster. The set starts again when it is full, which drops former certificates.
const maxVerified = 1 << 14

// verifiedSet has the certificates whose signature by the node CA has been checked. A node presents the same one with each
// request, and all nodes do so at once after a server has failed. Anyone can copy a certificate: TLS proves who has its key.
type verifiedSet struct {
	mu     sync.Mutex
	hashes map[[sha256.Size]byte]struct{}
}

func (v *verifiedSet) has(cert *x509.Certificate) bool {
	hash := sha256.Sum256(cert.Raw)
	v.mu.Lock()
	defer v.mu.Unlock()
	_, found := v.hashes[hash]
	return found
}

func (v *verifiedSet) add(cert *x509.Certificate) {
	hash := sha256.Sum256(cert.Raw)
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.hashes == nil || len(v.hashes) >= maxVerified {
		v.hashes = map[[sha256.Size]byte]struct{}{}
	}
	v.hashes[hash] = struct{}{}
}

func isValidAt(cert *x509.Certificate, at time.Time) bool {
	return !at.Before(cert.NotBefore) && !at.After(cert.NotAfter)
}
