// Package planted has mistakes that TestEveryDraftIsFinished must find, and correct code that resembles them.
package planted

import (
	"iter"

	"kvnet/handlers/internal/rule"
)

func both(d rule.Draft) (rule.Draft, rule.Draft) { return d.TCP(), d.ICMP() }

func list(d rule.Draft) []rule.Draft { return []rule.Draft{d.TCP(), d.ICMP()} }

func sequence(d rule.Draft) iter.Seq[rule.Draft] {
	return func(yield func(next rule.Draft) bool) { yield(d) }
}

func discarded(d rule.Draft) {
	d.In(1, 1).TCP()  // want: the draft is discarded
	_ = d.In(1, 1)    // want: the draft is discarded
	defer d.TCP()     // want: the draft is discarded
	list(d)           // want: the draft is discarded
	sequence(d)       // want: the draft is discarded
	both(d)           // want: the draft is discarded
	tcp, _ := both(d) // want: the draft is discarded
	tcp.Drop()
}

func neverUsed(d rule.Draft, narrow bool) {
	first := d.In(1, 1)
	first.Drop()
	first = first.TCP() // want: the draft is never used

	second := d.In(2, 1) // want: the draft is never used
	for range 2 {
		second = second.TCP() // want: the draft is never used
	}

	for range 2 {
		third := d.In(3, 1)
		third.Drop()
		if narrow {
			third = third.TCP() // want: the draft is never used
		}
	}

	var all []rule.Draft // want: the draft is never used
	all = append(all, d) // want: the draft is never used
}

func ignoresItsParameter(d rule.Draft) {} // want: the draft is never used

func notCalled(d rule.Draft) {
	_ = d.In(1, 1).Drop // want: the method is not called
}

type drafts struct {
	read   rule.Draft
	unread rule.Draft // want: the field is never read
}

func fields(d rule.Draft) {
	x := drafts{read: d, unread: d}
	x.unread = d.TCP()
	x.read.Drop()
}

func correct(d rule.Draft, narrow bool) (result rule.Draft) {
	d = d.In(1, 1)
	if narrow {
		d = d.TCP()
	}
	d.Drop()

	again := d
	for range 2 {
		again.Drop()
		again = again.TCP()
	}

	var late rule.Draft
	finish := func() { late.Drop() }
	late = d.TCP()
	finish()

	for _, each := range list(d) {
		each.Drop()
	}
	result = d
	return
}
