package flow

import (
	"errors"
	"strings"

	"kvnet/southbound/internal/ofwire"
)

// LearnNeighbour has the switch learn the MAC of the packet's sender (NXAST_LEARN2). It adds a
// rule for packets with this packet's reg6, and with the sender's IPv4 address in reg7. That rule
// sets their destination MAC to this packet's source MAC, and reg3 to 1. Lifetime and limit are
// as for LearnPort.
type LearnNeighbour struct {
	Table       uint8
	HardTimeout uint16 // in seconds since the sender was last seen; 0: none
	Cookie      uint64 // from 1 to 1<<48 - 1
	// FromARP takes the sender's address from arp_spa instead of ip_src.
	FromARP bool
	// IPv6 takes it from the address register, and the rule matches that instead of reg7.
	IPv6 bool
	// SenderMAC takes the MAC from arp_sha instead of the source MAC. It needs FromARP.
	SenderMAC bool
	// Weak gives the rule a lower priority, so that it neither replaces nor hides one that was learned without.
	Weak bool
}

// learnNeighbourVariants differ in their specs.
var learnNeighbourVariants = [...]LearnNeighbour{{}, {FromARP: true}, {FromARP: true, SenderMAC: true}, {IPv6: true}}

func learnNeighbourSyntax() syntax {
	forms := syntax{}
	for _, a := range learnNeighbourVariants {
		forms["learn(*,"+a.specs()+")"] = a.parse
	}
	return forms
}

func (LearnNeighbour) action() {}

func (a LearnNeighbour) header() learnHeader {
	return learnHeader{table: a.Table, timeout: a.HardTimeout, cookie: a.Cookie, weak: a.Weak}
}

func (a LearnNeighbour) with(h learnHeader) LearnNeighbour {
	return LearnNeighbour{h.table, h.timeout, h.cookie, a.FromARP, a.IPv6, a.SenderMAC, h.weak}
}

// fields returns the field with the address to learn, and the one in which the rule matches it.
func (a LearnNeighbour) fields() (sender, key *fieldInfo) {
	switch {
	case a.IPv6:
		return FieldAddress.info(), FieldAddress.info()
	case a.FromARP:
		return FieldARPSPA.info(), FieldReg7.info()
	}
	return FieldIPSrc.info(), FieldReg7.info()
}

// specs is called before fieldTable is indexed.
func (a LearnNeighbour) specs() string {
	address := "NXM_NX_REG7[]=NXM_OF_IP_SRC[]"
	if a.IPv6 {
		address = "NXM_NX_XXREG2[]"
	} else if a.FromARP {
		address = "NXM_NX_REG7[]=NXM_OF_ARP_SPA[]"
	}
	mac := "NXM_OF_ETH_SRC[]"
	if a.SenderMAC {
		mac = "NXM_NX_ARP_SHA[]"
	}
	return "NXM_NX_REG6[]," + address + ",load:" + mac + "->NXM_OF_ETH_DST[],load:0x1->NXM_NX_REG3[]"
}

// String implements Action.
func (a LearnNeighbour) String() string { return a.header().text(a.specs()) }

// parse reads the arguments of learn that precede the specs into a.
func (a LearnNeighbour) parse(in string) (Action, error) {
	a.Weak = strings.Contains(in, "priority=0")
	h, err := a.header().parse(in)
	return a.with(h), err
}

func (c actionCheck) learnNeighbour(a LearnNeighbour) error {
	if err := c.learnHeader(a.header()); err != nil {
		return err
	}
	if a.FromARP && a.IPv6 {
		return errors.New("ARP has no IPv6 address")
	}
	if a.SenderMAC && !a.FromARP {
		return errors.New("only ARP has a sender MAC")
	}
	sender, _ := a.fields()
	return c.present(sender)
}

func appendLearnNeighbour(b []byte, a LearnNeighbour) []byte {
	sender, key := a.fields()
	scope, address, found := FieldReg6.info().nxm, key.nxm, FieldReg3.info().nxm
	src, dst := FieldEthSrc.info().nxm, FieldEthDst.info().nxm
	if a.SenderMAC {
		src = FieldARPSHA.info().nxm
	}
	b = a.header().append(b)
	b = appendLearnField(appendLearnField(appendLearnHead(b, 0, scope), scope), scope)
	b = appendLearnField(appendLearnField(appendLearnHead(b, 0, address), sender.nxm), address)
	b = appendLearnField(appendLearnField(appendLearnHead(b, ofwire.LearnLoad, dst), src), dst)
	return appendLearnField(be.AppendUint32(appendLearnHead(b, ofwire.LearnValue|ofwire.LearnLoad, found), 1), found)
}
