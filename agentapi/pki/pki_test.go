package pki

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/hex"
	"strings"
	"testing"
	"time"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func authority(fill byte) *Authority { return must(NewAuthority(bytes.Repeat([]byte{fill}, 32))) }

func request(name string) []byte {
	return must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: name}}, must(NewKey())))
}

// A release that derived other CAs would lock all nodes out.
func TestCAsDependOnlyOnTheSecret(t *testing.T) {
	a := authority(1)
	if !a.ServerCA().Equal(authority(1).ServerCA()) || PinOf(a.ServerCA()) == PinOf(authority(2).ServerCA()) {
		t.Error("the server CA is not a function of the secret")
	}
	servers, nodes := PinOf(a.servers.cert), PinOf(a.nodes.cert)
	if got, want := hex.EncodeToString(servers[:8])+" "+hex.EncodeToString(nodes[:8]), "7f292b0f8cf7a7a4 09f8ca39287b4a1b"; got != want {
		t.Errorf("pins %s, want %s", got, want)
	}
}

func TestNodeCertificateNamesTheAuthenticatedNode(t *testing.T) {
	a, now, want := authority(1), time.Now().Truncate(time.Second), Identity{Node: "w1", Created: 7}
	cert := must(x509.ParseCertificate(must(a.IssueNode(request("w2"), want, now, time.Hour))))
	if got, err := a.VerifyNode(cert, now); err != nil || got != want {
		t.Errorf("identity %+v, %v; want %+v", got, err, want)
	}
	if got := RenewalTime(cert); !got.Equal(now.Add(30 * time.Minute)) {
		t.Errorf("renewal after %s, want 30m", got.Sub(now))
	}
	if _, err := a.VerifyNode(cert, now.Add(2*time.Hour)); err == nil {
		t.Error("an expired certificate is accepted")
	}
	if _, err := authority(2).VerifyNode(cert, now); err == nil {
		t.Error("another cluster accepts the certificate")
	}
	forged := request("w1")
	forged[len(forged)-1] ^= 1
	if _, err := a.IssueNode(forged, want, now, time.Hour); err == nil {
		t.Error("a request with a wrong signature is accepted")
	}
}

func TestNodesAndServersCannotPoseAsEachOther(t *testing.T) {
	a := authority(1)
	pin := PinOf(a.ServerCA())
	server := must(x509.ParseCertificate(must(a.IssueServer()).Certificate[0]))
	node := must(x509.ParseCertificate(must(a.IssueNode(request(""), Identity{Node: ServerName}, time.Now(), time.Hour))))
	if err := pin.VerifyServer([]*x509.Certificate{server, a.ServerCA()}); err != nil {
		t.Error(err)
	}
	for _, chain := range [][]*x509.Certificate{{node, a.ServerCA()}, {node, a.nodes.cert}, {server}} {
		if pin.VerifyServer(chain) == nil {
			t.Errorf("a chain from %s to %s passes as a server's", chain[0].Issuer, chain[len(chain)-1].Subject)
		}
	}
	if _, err := a.VerifyNode(server, time.Now()); err == nil {
		t.Error("a server's certificate passes as a node's")
	}
}

func TestJoinTokenHoldsForOneNodeUntilItExpires(t *testing.T) {
	a, now := authority(1), time.Now()
	token := a.NewJoinToken("w1", now.Add(time.Hour))
	if node, err := a.VerifyJoinToken(token, now); err != nil || node != "w1" {
		t.Errorf("node %q, %v", node, err)
	}
	if parsed := must(ParseJoinToken(token)); parsed.CA != PinOf(a.ServerCA()) {
		t.Error("the token does not pin the server CA")
	}
	if _, err := a.VerifyJoinToken(token, now.Add(2*time.Hour)); err == nil {
		t.Error("an expired token is accepted")
	}
	if _, err := authority(2).VerifyJoinToken(token, now); err == nil {
		t.Error("another cluster accepts the token")
	}
	raw := must(base64.RawURLEncoding.DecodeString(strings.TrimPrefix(token, tokenPrefix)))
	for i := range raw {
		edited := bytes.Clone(raw)
		edited[i] ^= 3
		if node, err := a.VerifyJoinToken(tokenPrefix+base64.RawURLEncoding.EncodeToString(edited), now); err == nil {
			t.Errorf("with byte %d changed, the token is accepted for %q", i, node)
		}
	}
}

func FuzzJoinToken(f *testing.F) {
	a, now := authority(1), time.Unix(1e9, 0)
	f.Add(a.NewJoinToken("w1", now))
	f.Add(tokenPrefix)
	f.Fuzz(func(t *testing.T, text string) {
		if node, err := a.VerifyJoinToken(text, now); err == nil && node != "w1" {
			t.Errorf("a token for %q is accepted", node)
		}
	})
}
