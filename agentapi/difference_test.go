package agentapi

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"net/netip"
	"testing"
)

// settingsOfSite lists the nodes of a site, but for one, in each list that has all of them.
func settingsOfSite(t testing.TB, nodes, without int) []byte {
	s := Settings{Egress: &Egress{}}
	for i := range nodes {
		if i == without {
			continue
		}
		random := sha256.Sum256([]byte{byte(i), byte(i >> 8)})
		management, data := netip.AddrFrom4([4]byte{192, random[0], byte(i >> 8), byte(i)}), netip.AddrFrom4([4]byte{10, random[1], byte(i >> 8), byte(i)})
		s.NodeAddresses = append(s.NodeAddresses, management, data)
		s.DataAddresses = append(s.DataAddresses, data)
		s.Egress.Blocked = append(s.Egress.Blocked, netip.PrefixFrom(management, 32))
	}
	body, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	return body
}

func TestANewNodeCostsEachAgentFewBytes(t *testing.T) {
	for _, nodes := range []int{3, 50, 1000, 5000} {
		former, body := settingsOfSite(t, nodes, nodes/2), settingsOfSite(t, nodes, -1)
		difference, err := Difference(former, body)
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%d nodes: %d bytes in place of %d", nodes, len(difference), len(body))
		if got, err := ApplyDifference(former, difference); err != nil || !bytes.Equal(got, body) || len(difference) > 200 {
			t.Errorf("%d nodes: a difference of %d bytes gives %d bytes, and the error %v", nodes, len(difference), len(got), err)
		}
		if _, err := ApplyDifference(bytes.ReplaceAll(former, []byte("10."), []byte("11.")), difference); err == nil {
			t.Errorf("%d nodes: the difference fits other settings", nodes)
		}
	}
}

func BenchmarkDifference(b *testing.B) {
	former, body := settingsOfSite(b, 1000, 500), settingsOfSite(b, 1000, -1)
	for b.Loop() {
		if _, err := Difference(former, body); err != nil {
			b.Fatal(err)
		}
	}
}
