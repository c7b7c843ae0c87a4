package pki

import (
	"bytes"
	"crypto/x509"
	"encoding/binary"
	"testing"
	"time"
)

func nodeCertificate(a *Authority, node string, issued time.Time) *x509.Certificate {
	return must(x509.ParseCertificate(must(a.IssueNode(request(""), Identity{Node: node, Created: 7}, issued, time.Hour))))
}

// Checking a signature allocates, so allocations count the checks.
func TestACertificatesSignatureIsCheckedOnce(t *testing.T) {
	a, now := authority(1), time.Now()
	cert := nodeCertificate(a, "w1", now)
	first := must(a.VerifyNode(cert, now))
	presentedAgain := must(x509.ParseCertificate(bytes.Clone(cert.Raw)))
	var again Identity
	if got := testing.AllocsPerRun(10, func() { again = must(a.VerifyNode(presentedAgain, now)) }); got > 0 || again != first {
		t.Errorf("verifying it again allocates %.0f times and gives %+v, want 0 and %+v", got, again, first)
	}
}

func TestAnEarlierVerificationChangesNoResult(t *testing.T) {
	a, now := authority(1), time.Now()
	cert := nodeCertificate(a, "w1", now)
	must(a.VerifyNode(cert, now))
	otherSignature := bytes.Clone(cert.Raw)
	otherSignature[len(otherSignature)-1] ^= 1
	for name, c := range map[string]struct {
		cert  *x509.Certificate
		at    time.Time
		valid bool
	}{
		"at its start":           {cert, cert.NotBefore, true},
		"at its end":             {cert, cert.NotAfter, true},
		"before its start":       {cert, cert.NotBefore.Add(-time.Nanosecond), false},
		"after its end":          {cert, cert.NotAfter.Add(time.Nanosecond), false},
		"with another name":      {must(x509.ParseCertificate(bytes.Replace(cert.Raw, []byte("\x02w1"), []byte("\x02w2"), 1))), now, false},
		"with another signature": {must(x509.ParseCertificate(otherSignature)), now, false},
		"from another cluster":   {nodeCertificate(authority(2), "w1", now), now, false},
	} {
		for range 2 { // a refused certificate must not be remembered either
			if _, err := a.VerifyNode(c.cert, c.at); (err == nil) != c.valid {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

func TestTheVerifiedCertificatesAreBounded(t *testing.T) {
	var set verifiedSet
	for i := range uint32(2*maxVerified + 1) {
		cert := &x509.Certificate{Raw: binary.BigEndian.AppendUint32(nil, i)}
		set.add(cert)
		if !set.has(cert) || len(set.hashes) > maxVerified {
			t.Fatalf("after %d certificates the set has %d, and the last one: %t", i+1, len(set.hashes), set.has(cert))
		}
	}
}
