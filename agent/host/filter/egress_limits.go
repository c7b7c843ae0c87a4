package filter

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Exhausted is a router that may open no more connections to a server, or to any if Server is invalid.
type Exhausted struct{ Router, Server netip.Addr }

// exhaustedTimeout unblocks the routers if the agent stops.
const exhaustedTimeout = time.Minute

// limitSets returns the set of routers, and that of pairs of a router and a server.
func limitSets() (routers, pairs *nftables.Set) {
	routers = &nftables.Set{Table: egressTable, ID: 2, Name: "out-of-entries", KeyType: nftables.TypeIPAddr, HasTimeout: true, Timeout: exhaustedTimeout}
	pairs = &nftables.Set{
		Table: egressTable, ID: 3, Name: "out-of-ports", KeyType: nftables.MustConcatSetType(nftables.TypeIPAddr, nftables.TypeIPAddr),
		HasTimeout: true, Timeout: exhaustedTimeout,
	}
	return routers, pairs
}

func (w *writer) addLimits(check *nftables.Chain) error {
	routers, pairs := limitSets()
	if err := errors.Join(w.AddSet(routers, nil), w.AddSet(pairs, nil)); err != nil {
		return err
	}
	isNew := inState(expr.CtStateBitNEW | expr.CtStateBitRELATED)
	w.add(check, isNew, ipv4.address(ipv4.source, routers, true), drop)
	w.add(check, isNew, []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1}, equals(ipv4.protocol),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: ipv4.source, Len: 4},
		&expr.Payload{DestRegister: unix.NFT_REG32_01, Base: expr.PayloadBaseNetworkHeader, Offset: ipv4.destination, Len: 4},
		&expr.Lookup{SourceRegister: 1, SetName: pairs.Name, SetID: pairs.ID},
	}, drop)
	return nil
}

// SetExhausted replaces the routers whose new connections are dropped. The caller repeats it within a minute.
func SetExhausted(list []Exhausted) error {
	routers, pairs := limitSets()
	elements := map[*nftables.Set][]nftables.SetElement{routers: nil, pairs: nil}
	for _, e := range list {
		set := routers
		if e.Server.IsValid() {
			set = pairs
		}
		elements[set] = append(elements[set], nftables.SetElement{Key: slices.Concat(e.Router.AsSlice(), e.Server.AsSlice())})
	}
	c := &nftables.Conn{}
	for set, all := range elements {
		c.FlushSet(set)
		for chunk := range slices.Chunk(all, elementsPerMessage) {
			if err := c.SetAddElements(set, chunk); err != nil {
				return err
			}
		}
	}
	return writeError(egressTable, c.Flush())
}
