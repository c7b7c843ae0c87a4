package node

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"os"
	"testing"
)

func TestStoresTrustOnlyPeersWithTheSameGossipKey(t *testing.T) {
	t.Parallel()
	filesOf := func(key byte) peerTLS {
		files, err := peerTLSFromKey(t.TempDir(), bytes.Repeat([]byte{key}, 32), "127.0.0.1")
		if err != nil {
			t.Fatal(err)
		}
		return files
	}
	ca, err := os.ReadFile(filesOf(1).ca)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	for key, trusted := range map[byte]bool{1: true, 2: false} {
		peer := filesOf(key)
		pair, err := tls.LoadX509KeyPair(peer.cert, peer.key)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots}); (err == nil) != trusted {
			t.Errorf("a peer with key %d: %v, want trusted=%t", key, err, trusted)
		}
	}
}
