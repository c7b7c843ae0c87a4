package uplink

import (
	"fmt"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"kvnet/agent/host/ruleset"
	"kvnet/model/uplinks"
)

// br_netfilter passes what a Linux bridge forwards through the host's conntrack and NAT. Tenants would
// fill the host's zone and reach kube-proxy's Services, and connections that move to the host would be
// dropped as invalid. So a table exempts the frames between kvnet's veth pair and the bridge's NIC, in
// both directions. It must decide before the bridge has chosen a port, so it exempts what is neither from
// nor for a local MAC: one of the host or of the bridge's other ports. It learns nothing from the veth
// pair or the NIC, so no VM can fill its set.
var (
	untrackedTable = &nftables.Table{Family: nftables.TableFamilyBridge, Name: "kvnet"}

	preroutingChain = untrackedChain("prerouting", 0) // NF_BR_PRE_ROUTING
	forwardChain    = untrackedChain("forward", 2)    // NF_BR_FORWARD
	outputChain     = untrackedChain("output", 3)     // NF_BR_LOCAL_OUT
	untrackedChains = []*nftables.Chain{preroutingChain, forwardChain, outputChain}
)

func untrackedChain(name string, hook nftables.ChainHook) *nftables.Chain {
	return &nftables.Chain{
		Table: untrackedTable, Name: name, Type: nftables.ChainTypeFilter,
		Hooknum: &hook, Priority: nftables.ChainPriorityRef(-300), // ahead of br_netfilter
	}
}

const (
	localSet = "local"
	maxMACs  = 65535
	// macTimeout outlasts the ARP caches of neighbours, so a local MAC is learned before they send to it.
	macTimeout = 24 * time.Hour
	// maxInitialMACs fit into one netlink attribute.
	maxInitialMACs = 2048
)

// untrackedRule is a rule with a comment that identifies it.
type untrackedRule struct {
	chain   *nftables.Chain
	comment string
	exprs   []expr.Any
}

// untrackedRules returns the rules for a bridge with these two ports.
func untrackedRules(veth, nic string) []untrackedRule {
	const destination, source = 0, 6
	meta := func(key expr.MetaKey, op expr.CmpOp, value []byte) []expr.Any {
		return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Op: op, Register: 1, Data: value}}
	}
	port := func(key expr.MetaKey, op expr.CmpOp, name string) []expr.Any {
		padded := make([]byte, unix.IFNAMSIZ)
		copy(padded, name)
		return meta(key, op, padded)
	}
	mac := func(offset uint32) expr.Any {
		return &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseLLHeader, Offset: offset, Len: 6}
	}
	notLocal := &expr.Lookup{SourceRegister: 1, SetName: localSet, Invert: true}
	exempt := func(from string, op expr.CmpOp, packetType byte) untrackedRule {
		return untrackedRule{preroutingChain, "from " + from, slices.Concat(
			port(expr.MetaKeyIIFNAME, expr.CmpOpEq, from), meta(expr.MetaKeyPKTTYPE, op, []byte{packetType}),
			[]expr.Any{mac(destination), notLocal, mac(source), notLocal, &expr.Notrack{}})}
	}
	// The host needs the multicast of the physical network, but not that of VMs.
	rules := []untrackedRule{exempt(veth, expr.CmpOpNeq, unix.PACKET_HOST), exempt(nic, expr.CmpOpEq, unix.PACKET_OTHERHOST)}
	// No rule names a local port, so new ones work while the agent is away.
	learn := []expr.Any{mac(source), &expr.Dynset{SrcRegKey: 1, SetName: localSet, Operation: unix.NFT_DYNSET_OP_UPDATE}}
	for _, p := range []struct{ to, other string }{{veth, nic}, {nic, veth}} {
		to := port(expr.MetaKeyOIFNAME, expr.CmpOpEq, p.to)
		rules = append(rules,
			untrackedRule{forwardChain, "to " + p.to, slices.Concat(to, port(expr.MetaKeyIIFNAME, expr.CmpOpNeq, p.other), learn)},
			untrackedRule{outputChain, "to " + p.to, slices.Concat(to, learn)})
	}
	return rules
}

// hasRules reports whether the table has exactly these rules.
func hasRules(rules []untrackedRule) bool {
	c := &nftables.Conn{}
	for _, chain := range untrackedChains {
		have, _ := c.GetRules(untrackedTable, chain) // fails if there is no table
		want := slices.DeleteFunc(slices.Clone(rules), func(r untrackedRule) bool { return r.chain != chain })
		if !slices.EqualFunc(have, want, func(r *nftables.Rule, w untrackedRule) bool {
			comment, _ := userdata.GetString(r.UserData, userdata.TypeComment)
			return comment == w.comment
		}) {
			return false
		}
	}
	return true
}

// localMACs returns the local MACs that some bridges know already, so that a new table interrupts none.
func (h *Host) localMACs(bridges []netlink.Link) (macs []nftables.SetElement, err error) {
	local := map[int]bool{}
	for _, bridge := range bridges {
		local[bridge.Attrs().Index] = true
		for _, port := range h.links {
			if a := port.Attrs(); a.MasterIndex == bridge.Attrs().Index && !uplinks.IsVeth(a.Name) && !slices.Contains(h.nics(bridge), port) {
				local[a.Index] = true
			}
		}
	}
	entries, err := netlink.NeighList(0, unix.AF_BRIDGE)
	if err != nil {
		return nil, fmt.Errorf("list the MACs of the Linux bridges: %w", err)
	}
	for _, e := range entries {
		if local[e.LinkIndex] && len(e.HardwareAddr) == 6 && e.HardwareAddr[0]&1 == 0 && len(macs) < maxInitialMACs {
			macs = append(macs, nftables.SetElement{Key: e.HardwareAddr})
		}
	}
	return macs, nil
}

// untrack keeps the table for some bridges. It leaves out one with several NICs, whose frames from
// one NIC to another it could not tell from those for VMs.
func (h *Host) untrack(names []string) error {
	var bridges []netlink.Link
	var want []untrackedRule
	for _, name := range names {
		if nics := h.nics(h.link(name)); len(nics) == 1 {
			bridges, want = append(bridges, h.link(name)), append(want, untrackedRules(uplinks.Veth(name).Outer, nics[0].Attrs().Name)...)
		}
	}
	if len(bridges) == 0 || !bridgesUseNetfilter() {
		_, err := RemoveTable()
		return err
	}
	if hasRules(want) {
		return nil
	}
	macs, err := h.localMACs(bridges)
	if err != nil {
		return err
	}
	c := ruleset.Replace(untrackedTable)
	err = c.AddSet(&nftables.Set{
		Table: untrackedTable, Name: localSet, KeyType: nftables.TypeEtherAddr, Dynamic: true, HasTimeout: true, Timeout: macTimeout, Size: maxMACs,
		ID: 1, // or the library takes one from a global counter, which it does not lock
	}, macs)
	for _, chain := range untrackedChains {
		c.AddChain(chain)
	}
	for _, r := range want {
		c.AddRule(&nftables.Rule{Table: untrackedTable, Chain: r.chain, Exprs: r.exprs, UserData: userdata.AppendString(nil, userdata.TypeComment, r.comment)})
	}
	if err == nil {
		err = c.Flush()
	}
	if err != nil {
		return fmt.Errorf("write the nftables table bridge kvnet, which keeps VMs out of the host's conntrack: %w", err)
	}
	return nil
}

// RemoveTable deletes the table that exempts VMs from the host's conntrack, and reports whether it existed.
func RemoveTable() (bool, error) { return ruleset.Remove(untrackedTable) }
