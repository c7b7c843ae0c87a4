package state

import (
	"github.com/cilium/statedb"
	"github.com/tidwall/btree/v2"
)

// opaqueTables holds a *tables. The compiler instantiates every generic type that an imported type
// refers to, with all its methods. Without this interface in View and DB, each package that imports
// them would compile all of statedb's tables again, which takes several seconds.
type opaqueTables interface{ opaque() }

func (*tables) opaque() {}

// typed returns the tables. The call keeps accessors too large to be inlined into other packages,
// where they would expose the generic types again.
//
//go:noinline
func typed(t opaqueTables) *tables { return t.(*tables) }

// opaqueTxn holds a transaction of statedb, for the same reason. Importers also see the signatures of private methods.
type opaqueTxn any

//go:noinline
func reading(txn opaqueTxn) statedb.ReadTxn { return txn.(statedb.ReadTxn) }

//go:noinline
func writing(txn opaqueTxn) statedb.WriteTxn { return txn.(statedb.WriteTxn) }

// edgeSet hides a B-tree in the same way. With an interface of these methods, each callback of Ascend would be allocated.
type edgeSet struct{ tree any }

//go:noinline
func newEdgeSet() edgeSet { return edgeSet{new(btree.Set[uint64])} }

//go:noinline
func treeOf(s edgeSet) *btree.Set[uint64] { return s.tree.(*btree.Set[uint64]) }

func (s edgeSet) Insert(edge uint64) { treeOf(s).Insert(edge) }
func (s edgeSet) Delete(edge uint64) { treeOf(s).Delete(edge) }

func (s edgeSet) Ascend(first uint64, yield func(edge uint64) bool) { treeOf(s).Ascend(first)(yield) }
