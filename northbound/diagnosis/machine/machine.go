// Package machine has the checks that both a server and a client run on their own machine.
package machine

import (
	"fmt"
	"io/fs"
	"time"

	"kvnet/northbound/api"
)

const (
	maxSkew        = 2 * time.Second
	nearlyFullPart = 80 // percent
)

// Clock checks the clock of a machine, which showed a time between two moments of another one.
func Clock(subject, other string, shown, from, to time.Time) []api.Finding {
	for way, skew := range map[string]time.Duration{"behind": from.Sub(shown), "ahead of": shown.Sub(to)} {
		if skew > maxSkew {
			return []api.Finding{{Severity: api.SeverityWarning, Check: "clock", Subject: subject,
				Found: fmt.Sprintf("its clock is %s %s that of %s", skew.Round(time.Second), way, other),
				Cure:  "let both follow NTP; certificates and epochs depend on the time"}}
		}
	}
	return nil
}

// Conntrack checks the conntrack table of the kernel whose /proc is given. Neither OpenFlow nor OVSDB
// tells how full that of another machine is.
func Conntrack(subject string, proc fs.FS) []api.Finding {
	var count, limit int
	for name, n := range map[string]*int{"count": &count, "max": &limit} {
		text, err := fs.ReadFile(proc, "sys/net/netfilter/nf_conntrack_"+name)
		if err == nil {
			_, err = fmt.Sscan(string(text), n)
		}
		if err != nil {
			return nil // this kernel tracks no connections
		}
	}
	if limit > 0 && count*100 >= limit*nearlyFullPart {
		return []api.Finding{{Severity: api.SeverityProblem, Check: "conntrack", Subject: subject,
			Found: fmt.Sprintf("the conntrack table has %d of %d entries; when it is full, new connections fail", count, limit),
			Cure:  fmt.Sprintf("sysctl -w net.netfilter.nf_conntrack_max=%d; kube-proxy overwrites that, so there set its conntrack.min", 2*limit)}}
	}
	return nil
}
