package conntrack

import (
	"fmt"
	"testing"
)

func FuzzParseTranslation(f *testing.F) {
	samples := map[string]string{
		"tcp,orig=(src=10.0.0.5,dst=192.0.2.9,sport=4000,dport=25),reply=(src=192.0.2.9,dst=192.0.2.1,sport=25,dport=4001),zone=1": "{0 6 10.0.0.5:4000 192.0.2.9:25 192.0.2.1:4001}",
		"icmp,orig=(src=10.0.0.5,dst=192.0.2.9,id=7,type=8,code=0),reply=(src=192.0.2.9,dst=192.0.2.1,id=8,type=0,code=0),zone=1":  "{0 1 10.0.0.5:7 192.0.2.9:0 192.0.2.1:8}",
		"47,orig=(src=10.0.0.5,dst=192.0.2.9,sport=0,dport=0),reply=(src=192.0.2.9,dst=192.0.2.1,sport=0,dport=0),zone=1":          "{0 47 10.0.0.5:0 192.0.2.9:0 192.0.2.1:0}",
		"udp,orig=(src=10.0.0.5,dst=192.0.2.9,sport=1,dport=2),reply=(src=192.0.2.9,dst=10.0.0.5,sport=2,dport=1),zone=1":          "",
	}
	for line := range samples {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		got := ""
		if parsed, ok := parseTranslation(line); ok {
			got = fmt.Sprint(parsed)
		}
		if want, known := samples[line]; known && got != want {
			t.Errorf("%s is read as %q, want %q", line, got, want)
		}
	})
}
