package ruleset

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// ErrChanged says that a table was changed while it was being written.
var ErrChanged = errors.New("another program has changed it meanwhile")

// Fingerprint tells whether a table is still as it was written. It is safe for concurrent use.
type Fingerprint struct {
	table *nftables.Table
	sum   [sha256.Size]byte
	// matched is the last Generation in which the table had the sum.
	matched atomic.Uint32
}

// NewFingerprint reads a table that was just written with a number of rules. They must not have counters of their own.
func NewFingerprint(t *nftables.Table, written int) (*Fingerprint, error) {
	sum, rules, err := digest(t)
	if err != nil {
		return nil, err
	}
	if rules != written {
		return nil, ErrChanged
	}
	return &Fingerprint{table: t, sum: sum}, nil
}

// Matches reports whether the table is unchanged, apart from its counters and the set elements that expire. f may be nil.
func (f *Fingerprint) Matches() bool {
	if f == nil {
		return false
	}
	generation := Current()
	if generation.Is(Generation(f.matched.Load())) {
		return true
	}
	if sum, _, err := digest(f.table); err != nil || sum != f.sum {
		return false
	}
	f.matched.Store(uint32(generation))
	return true
}

func digest(t *nftables.Table) (sum [sha256.Size]byte, rules int, err error) {
	parts, err := dump(unix.NFT_MSG_GETRULE, t)
	if err != nil {
		return sum, 0, err
	}
	rules = len(parts)
	for _, command := range []netlink.HeaderType{unix.NFT_MSG_GETTABLE, unix.NFT_MSG_GETCHAIN} {
		items, err := dump(command, t)
		if err != nil {
			return sum, 0, err
		}
		parts = append(parts, items...)
	}
	elements, err := permanentElements(t)
	return sha256.Sum256(bytes.Join(append(parts, elements...), nil)), rules, err
}

// permanentElements returns the elements of all sets without timeouts. It sorts them, because a hash table changes its order.
func permanentElements(t *nftables.Table) (elements [][]byte, err error) {
	sets, err := dump(unix.NFT_MSG_GETSET, t)
	for _, set := range sets {
		if number(value(set, unix.NFTA_SET_FLAGS))&unix.NFT_SET_TIMEOUT != 0 {
			continue
		}
		name := value(set, unix.NFTA_SET_NAME)
		lists, err := dump(unix.NFT_MSG_GETSETELEM, t, netlink.Attribute{Type: unix.NFTA_SET_ELEM_LIST_SET, Data: name})
		if err != nil {
			return nil, err
		}
		for _, list := range lists {
			for _, element := range values(value(list, unix.NFTA_SET_ELEM_LIST_ELEMENTS), unix.NFTA_LIST_ELEM) {
				elements = append(elements, slices.Concat(name, element))
			}
		}
	}
	slices.SortFunc(elements, bytes.Compare)
	return elements, err
}
