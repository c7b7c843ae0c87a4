package migration

import (
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"kvnet/agent/host/conntrack"
)

func TestWhatATargetWrites(t *testing.T) {
	const full, synSent, finWait = 2000, 1, 4
	transfer := with(ftpData, expectedBy(ftpControl))
	toSettled := established("10.0.0.1:1", "10.0.0.2:80")
	for name, c := range map[string]struct {
		previous, sent, local record
		op                    operation
		written               record
	}{
		"absent":                     {sent: web, op: create, written: web},
		"equal":                      {sent: web, local: web},
		"reversed":                   {sent: web, local: with(web, reversed), op: replace, written: web},
		"reversed, and only marked":  {sent: with(web, unreplied), local: with(web, reversed), op: replace, written: with(web, unreplied)},
		"a reply after the handover": {sent: with(web, reversed, unreplied, unmarked), local: web},
		"without its helper":         {sent: with(ftpControl, helped), local: ftpControl, op: replace, written: with(ftpControl, helped)},
		"without its master":         {sent: transfer, local: ftpData, op: replace, written: transfer},

		"a handshake":           {sent: with(web, inState(synSent), lasting(60)), op: create, written: with(web, lasting(60))},
		"an outdated handshake": {sent: with(web, inState(synSent)), local: with(web, inState(finWait))},
		"data in flight":        {sent: with(web, lasting(299)), op: create, written: with(web, lasting(full))},
		"an excessive timeout":  {sent: with(web, lasting(1<<31)), op: create, written: with(web, lasting(full))},
		"picked up":             {sent: web, local: with(web, unreplied), op: update, written: web},
		"with half of the acks": {sent: web, local: with(web, func(r *record) { r.TracksAcks = true }), op: update, written: web},
		"closing":               {sent: with(web, inState(finWait), lasting(9)), local: web, op: update, written: with(web, inState(finWait), lasting(9))},
		"UDP keeps its timeout": {sent: with(web, udp, lasting(9)), local: with(web, udp, unreplied), op: update, written: with(web, udp)},
		"status bits stay":      {sent: with(web, udp, unreplied), local: with(web, udp, lasting(9)), op: update, written: with(web, udp)},

		"without its mark":         {sent: web, local: with(web, unmarked), op: setMark, written: web},
		"to a settled VM":          {sent: toSettled, local: with(toSettled, unmarked), op: setMark, written: toSettled},
		"with another mark":        {sent: toSettled, local: with(toSettled, func(r *record) { r.Mark++ })},
		"the mark of a settled VM": {sent: with(toSettled, reversed), local: with(toSettled, reversed, unmarked)},

		"closed":                 {previous: web, local: web, op: remove, written: web},
		"still open":             {previous: web, sent: web, local: web},
		"perhaps expired":        {previous: with(web, lasting(30)), local: web},
		"UDP that has left":      {previous: with(web, udp), local: with(web, udp)},
		"reopened the other way": {previous: web, sent: with(web, reversed), local: web, op: replace, written: with(web, reversed)},

		"another VM's":            {sent: established("10.0.0.3:1", "192.0.2.1:80")},
		"a mapped address":        {sent: established("[::ffff:10.0.0.1]:1", "[fd00::2]:80")},
		"with a settled VM":       {sent: established("10.0.0.2:1", "10.0.0.1:80")},
		"another VM's master":     {sent: with(ftpData, expectedBy(established("10.0.0.3:1", "192.0.2.1:21")))},
		"a settled VM's master":   {sent: with(ftpData, expectedBy(established("10.0.0.2:1", "10.0.0.1:21")))},
		"a master without helper": {sent: with(ftpData, expectedBy(web))},
		"a chain of masters":      {sent: with(established("192.0.2.1:21", "10.0.0.1:1"), expectedBy(ftpControl))},
		"a helper for HTTP":       {sent: with(web, helped)},
		"an unknown state":        {sent: with(web, inState(200))},
		"TIME_WAIT":               {sent: with(web, inState(conntrack.TCPTimeWait))},
		"a ping":                  {sent: with(web, func(r *record) { r.Protocol = unix.IPPROTO_ICMP })},
	} {
		type write struct {
			op operation
			record
		}
		var got, want []write
		in := comparison{
			scope: scopesOf(testMove)[0], current: snapshotOf(t, c.sent), previous: snapshotOf(t, c.previous), establishedTimeout: full,
			local: map[conntrack.Tuple]conntrack.Status{c.local.Tuple: c.local.Status},
		}
		for op, r := range in.diff() {
			got = append(got, write{op, r})
		}
		if c.op != keep {
			want = []write{{c.op, c.written}}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %+v, want %+v", name, got, want)
		}
	}
}
