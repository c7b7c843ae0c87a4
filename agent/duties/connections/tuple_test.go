package connections

import (
	"encoding/hex"
	"fmt"
	"strings"
	"testing"
)

func ipv4Frame(words, fragment, protocol int, rest string) []byte {
	return frameOf(fmt.Sprintf("0800 4%x00 05dc 0000 %04x 40%02x 0000 0a000001 0a000002 %s", words, fragment, protocol, rest))
}

func ipv6Frame(next int, rest string) []byte {
	return frameOf(fmt.Sprintf("86dd 60000000 0500 %02x40 %032x %032x %s", next, 1, 2, rest))
}

func frameOf(text string) []byte {
	b, err := hex.AppendDecode(make([]byte, 12), []byte(strings.ReplaceAll(text, " ", "")))
	if err != nil {
		panic(err)
	}
	return b
}

var frames = map[string]struct {
	frame []byte
	want  string
}{
	"TCP":                  {ipv4Frame(5, 0, 6, "0400 0019"), "tcp 10.0.0.1:1024 10.0.0.2:25"},
	"bad options":          {ipv4Frame(6, 0, 132, "07ff0000 0400 0019"), "sctp 10.0.0.1:1024 10.0.0.2:25"},
	"first fragment":       {ipv4Frame(5, 0x2000, 17, "0400 0019"), "udp 10.0.0.1:1024 10.0.0.2:25"},
	"later fragment":       {ipv4Frame(5, 1, 17, "0400 0019"), ""},
	"ping":                 {ipv4Frame(5, 0, 1, "0800 1234"), "icmp 10.0.0.1:0 10.0.0.2:0"},
	"GRE":                  {ipv4Frame(5, 0, 47, "0000 0800"), "47 10.0.0.1:0 10.0.0.2:0"},
	"ARP":                  {frameOf("0806 0001"), ""},
	"extensions":           {ipv6Frame(60, "2c00 000000000000 3300 0001 00000001 1101 0000 0000000000000000 0400 0019"), "udp [::1]:1024 [::2]:25"},
	"later IPv6 fragment":  {ipv6Frame(44, "1100 0008 00000001 0400 0019"), ""},
	"truncated extensions": {ipv6Frame(60, "06ff 000000000000"), "tcp [::1]:0 [::2]:0"},
}

func TestTuplesAreRead(t *testing.T) {
	for name, c := range frames {
		var got string
		if x, _, ok := tupleOf(c.frame); ok {
			got = fmt.Sprintf("%s %s %s", x.protocolName(), x.source, x.destination)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func FuzzTuple(f *testing.F) {
	for _, c := range frames {
		f.Add(c.frame)
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		whole, _, wholeOK := tupleOf(frame)
		for n := range min(len(frame), 256) + 1 {
			x, _, ok := tupleOf(frame[:n:n])
			if ok && (!x.source.IsValid() || !x.destination.IsValid()) || ok && x.destination.Port() != 0 && (x != whole || !wholeOK) {
				t.Fatalf("%d bytes give %v, and all %v", n, x, whole)
			}
		}
	})
}
