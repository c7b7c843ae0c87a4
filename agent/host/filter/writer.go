package filter

import (
	"errors"
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"kvnet/agent/host/ruleset"
)

// writer builds the transaction that replaces a table.
type writer struct {
	*nftables.Conn
	table *nftables.Table
	rules int
}

func replace(t *nftables.Table) *writer {
	return &writer{Conn: ruleset.Replace(t), table: t}
}

func (w *writer) chain(name string) *nftables.Chain {
	return w.AddChain(&nftables.Chain{Table: w.table, Name: name})
}

func (w *writer) hook(name string, number *nftables.ChainHook, priority nftables.ChainPriority) *nftables.Chain {
	return w.AddChain(&nftables.Chain{Table: w.table, Name: name, Type: nftables.ChainTypeFilter, Hooknum: number, Priority: &priority})
}

func (w *writer) add(chain *nftables.Chain, parts ...[]expr.Any) {
	w.AddRule(&nftables.Rule{Table: w.table, Chain: chain, Exprs: slices.Concat(parts...)})
	w.rules++
}

// counter adds a named counter, and returns the statement that increments it.
func (w *writer) counter(name string) []expr.Any {
	w.AddObj(&nftables.CounterObj{Table: w.table, Name: name})
	return []expr.Any{&expr.Objref{Type: unix.NFT_OBJECT_COUNTER, Name: name}}
}

// result returns the fingerprint of the table, unless writing it has failed.
func (w *writer) result(err error) (*ruleset.Fingerprint, error) {
	var f *ruleset.Fingerprint
	if err == nil {
		f, err = ruleset.NewFingerprint(w.table, w.rules)
	}
	return f, writeError(w.table, err)
}

// writeError names a table in the error of its transaction, which may be nil.
func writeError(t *nftables.Table, err error) error {
	if errno, ok := errors.AsType[unix.Errno](err); ok {
		err = errno // the kernel repeats it for each rule
	}
	if err != nil {
		return fmt.Errorf("write the nftables table %s: %w", t.Name, err)
	}
	return nil
}

// packets reads a named counter. One that does not exist has counted nothing.
func packets(t *nftables.Table, name string) uint64 {
	object, _ := new(nftables.Conn).GetObject(&nftables.CounterObj{Table: t, Name: name})
	if counter, ok := object.(*nftables.CounterObj); ok {
		return counter.Packets
	}
	return 0
}

var (
	accept = []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}}
	drop   = []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}
)

func jump(to *nftables.Chain) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictJump, Chain: to.Name}}
}
