package ipam

import (
	"iter"
	"net/netip"
	"slices"
	"sync"

	"github.com/tidwall/btree/v2"
	"go4.org/netipx"
)

// Index maps a network and an address to their holders. It never changes, and any number of goroutines
// may read it. An address space is a list of networks, so that nothing is reindexed when a network moves.
type Index struct {
	// trees holds a *trees. With its type here, every package that imports Index would compile the B-trees again.
	trees any
}

// treesOf keeps its callers too large to be inlined into other packages, where they would expose the B-trees.
//
//go:noinline
func treesOf(x *Index) *trees { return x.trees.(*trees) }

type trees struct {
	holders   *btree.Table[Holder]
	byAddress *btree.Table[Holder] // the same in another order
	blocks    *btree.Table[block]
	cloning   sync.Mutex // Clone writes to its source
}

// NewIndex returns an empty Index.
//
//go:noinline
func NewIndex() *Index {
	return &Index{&trees{holders: newTree(Holder.compare), byAddress: newTree(Holder.compareByAddress), blocks: newTree(block.compare)}}
}

func newTree[T Holder | block](compare func(a, b T) int) *btree.Table[T] {
	return btree.NewTableOptions(btree.TableOptions[T]{Compare: compare})
}

// Update returns an Index without the released holders and with the added ones.
func (x *Index) Update(released, added []Holder) *Index {
	if len(released)+len(added) == 0 {
		return x
	}
	old := treesOf(x)
	old.cloning.Lock()
	next := &trees{holders: old.holders.Clone(), byAddress: old.byAddress.Clone(), blocks: old.blocks.Clone()}
	old.cloning.Unlock()
	updated := &Index{next}
	for _, h := range released {
		next.holders.Delete(h)
		next.byAddress.Delete(h)
	}
	for _, h := range added {
		next.holders.Set(h)
		next.byAddress.Set(h)
		next.mark(h, true)
	}
	for _, h := range released {
		next.mark(h, updated.Uses(h.Network, netipx.IPRangeFrom(h.Addr, h.Addr)))
	}
	return updated
}

func (t *trees) mark(h Holder, used bool) {
	base, bit := split(h.Addr)
	old := t.blocks.Get(block{network: h.Network, base: base})
	b := block{h.Network, base, old.used &^ bit}
	if used {
		b.used |= bit
	}
	if b.used == 0 {
		t.blocks.Delete(b)
	} else if b.used != old.used {
		t.blocks.Set(b)
	}
}

// Holders iterates over the holders of an address in the networks of a space, by network and then by role.
func (x *Index) Holders(space []string, ip netip.Addr) iter.Seq[Holder] {
	return HoldersUpTo(x, space, ip, Node)
}

// HoldersUpTo is Holders for the roles up to last. As a method it would join the public API, through state.View.FreeIn.
//
//go:noinline
func HoldersUpTo(x *Index, space []string, ip netip.Addr, last Role) iter.Seq[Holder] {
	return func(yield func(Holder) bool) {
		for _, network := range space {
			for h := range treesOf(x).holders.Ascend(Holder{Network: network, Addr: ip}) {
				if h.Network != network || h.Addr != ip || h.Role > last {
					break
				}
				if !yield(h) {
					return
				}
			}
		}
	}
}

// HoldersIn iterates over the holders of all addresses in a network. It is no method for the reason of HoldersUpTo.
//
//go:noinline
func HoldersIn(x *Index, network string) iter.Seq[Holder] {
	return func(yield func(Holder) bool) {
		for h := range treesOf(x).holders.Ascend(Holder{Network: network}) {
			if h.Network != network || !yield(h) {
				return
			}
		}
	}
}

// HoldersInRange returns the holders of a range's addresses in a network, by address.
//
//go:noinline
func HoldersInRange(x *Index, network string, r netipx.IPRange) (out []Holder) {
	for h := range treesOf(x).holders.Ascend(Holder{Network: network, Addr: r.From()}) {
		if h.Network != network || !r.Contains(h.Addr) {
			break
		}
		out = append(out, h)
	}
	return out
}

// NetworksAt returns the networks in which an address has a holder with a role up to last, ascending.
func NetworksAt(x *Index, ip netip.Addr, last Role) (ids []string) {
	for h := range treesOf(x).byAddress.Ascend(Holder{Addr: ip}) {
		if h.Addr != ip || h.Role > last {
			break
		}
		ids = append(ids, h.Network)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Uses reports whether any address of a range has a holder in a network.
func (x *Index) Uses(network string, r netipx.IPRange) bool {
	h, ok := treesOf(x).holders.Seek(Holder{Network: network, Addr: r.From()})
	return ok && h.Network == network && r.Contains(h.Addr)
}
