package uplink

import (
	"fmt"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"golang.org/x/sys/unix"

	"kvnet/internal/uplinks"
)

// br_netfilter passes what a Linux bridge forwards through the host's conntrack and NAT. Tenants would
// fill the host's zone and reach kube-proxy's Services, and connections that move to the host would be
// dropped as invalid. So a table exempts the frames of kvnet's veth pairs. It must exempt both
// directions, and knows the frames for a pair by the MACs that it has seen there. The host's own
// traffic and that of the bridge's other ports stays tracked.
var (
	untrackedTable = &nftables.Table{Family: nftables.TableFamilyBridge, Name: "kvnet"}
	untrackedChain = &nftables.Chain{
		Table: untrackedTable, Name: "prerouting", Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookRef(0), Priority: nftables.ChainPriorityRef(-300), // NF_BR_PRE_ROUTING, ahead of br_netfilter
	}
)

const (
	maxMACs    = 65535
	macTimeout = time.Hour
)

// untrackedRule is a rule with a comment that identifies it.
type untrackedRule struct {
	comment string
	exprs   []expr.Any
}

func (h *Host) untrackedRules(bridges []string) (rules []untrackedRule) {
	const set, destination, source = "macs", 0, 6
	from := func(port string) []expr.Any {
		name := make([]byte, unix.IFNAMSIZ)
		copy(name, port)
		return []expr.Any{&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1}, &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: name}}
	}
	mac := func(offset uint32) expr.Any {
		return &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseLLHeader, Offset: offset, Len: 6}
	}
	unlessForHost := []expr.Any{
		&expr.Meta{Key: expr.MetaKeyPKTTYPE, Register: 1}, &expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: []byte{unix.PACKET_HOST}}, &expr.Notrack{},
	}
	for _, name := range bridges {
		veth, index := uplinks.Veth(name).Outer, h.link(name).Attrs().Index
		rules = append(rules,
			untrackedRule{"learn on " + veth, append(from(veth), mac(source), &expr.Dynset{SrcRegKey: 1, SetName: set, Operation: unix.NFT_DYNSET_OP_UPDATE})},
			untrackedRule{"from " + veth, append(from(veth), unlessForHost...)})
		for _, port := range h.links {
			if a := port.Attrs(); a.MasterIndex == index && a.Name != veth {
				rules = append(rules, untrackedRule{
					"from " + a.Name, slices.Concat(from(a.Name), []expr.Any{mac(destination), &expr.Lookup{SourceRegister: 1, SetName: set}}, unlessForHost),
				})
			}
		}
	}
	return rules
}

// untrack keeps the table for some bridges. It keeps the learned MACs when the rules change.
func (h *Host) untrack(bridges []string) error {
	if len(bridges) == 0 || !bridgesUseNetfilter() {
		_, err := RemoveTable()
		return err
	}
	c, want := &nftables.Conn{}, h.untrackedRules(bridges)
	have, _ := c.GetRules(untrackedTable, untrackedChain) // fails if there is no table
	if slices.EqualFunc(have, want, func(r *nftables.Rule, w untrackedRule) bool {
		comment, _ := userdata.GetString(r.UserData, userdata.TypeComment)
		return comment == w.comment
	}) {
		return nil
	}
	c.AddTable(untrackedTable)
	err := c.AddSet(&nftables.Set{
		Table: untrackedTable, Name: "macs", KeyType: nftables.TypeEtherAddr, Dynamic: true, HasTimeout: true, Timeout: macTimeout, Size: maxMACs,
	}, nil)
	c.FlushChain(c.AddChain(untrackedChain))
	for _, r := range want {
		c.AddRule(&nftables.Rule{Table: untrackedTable, Chain: untrackedChain, Exprs: r.exprs, UserData: userdata.AppendString(nil, userdata.TypeComment, r.comment)})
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
func RemoveTable() (bool, error) {
	c := &nftables.Conn{}
	tables, _ := c.ListTablesOfFamily(untrackedTable.Family) // fails on a host without nftables
	if !slices.ContainsFunc(tables, func(t *nftables.Table) bool { return t.Name == untrackedTable.Name }) {
		return false, nil
	}
	c.DelTable(untrackedTable)
	if err := c.Flush(); err != nil {
		return false, fmt.Errorf("delete the nftables table bridge kvnet: %w", err)
	}
	return true, nil
}
