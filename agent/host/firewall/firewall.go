// Package firewall deals with the host's own firewall: it opens it for the node egress, and says how an administrator does that.
// Whether a firewall really drops a packet is for probes to find out.
package firewall

import (
	"errors"
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"

	"kvnet/agent/host/filter"
	"kvnet/agent/host/ruleset"
	"kvnet/model"
)

// chain is a base chain of somebody else that filters IPv4, IPv6 or both.
type chain struct {
	*nftables.Chain
	rules []ruleset.Rule
	// ufw says that the table has the chains of ufw.
	ufw bool
}

// chainsAt returns the chains that see the packets of an address family at a hook.
func chainsAt(hook *nftables.ChainHook, of model.Family) (out []chain, err error) {
	for _, family := range []nftables.TableFamily{dialects[of].tables, nftables.TableFamilyINet} {
		all, err := new(nftables.Conn).ListChainsOfTableFamily(family)
		if err != nil {
			return nil, fmt.Errorf("list the nftables chains: %w", err)
		}
		for _, c := range all {
			if c.Hooknum == nil || *c.Hooknum != *hook || c.Type != nftables.ChainTypeFilter || c.Table.Name == filter.EgressName {
				continue
			}
			rules, err := ruleset.Rules(c)
			if err != nil {
				return nil, err
			}
			ufw := slices.ContainsFunc(all, func(o *nftables.Chain) bool { return o.Table.Name == c.Table.Name && o.Name == dialects[of].ufwChain })
			out = append(out, chain{c, rules, ufw})
		}
	}
	return out, nil
}

func (c chain) deniesByDefault() bool {
	return c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop || slices.ContainsFunc(c.rules, ruleset.Rule.DeniesAll)
}

// acceptRules are known by their comments. kvnet's own table filters both directions.
var acceptRules = []struct {
	comment string
	key     expr.MetaKey
}{
	{"kvnet: from the node egress", expr.MetaKeyIIFNAME},
	{"kvnet: to the node egress", expr.MetaKeyOIFNAME},
}

// Open puts accept rules for the node egress first into each forward chain that denies by default. It reports whether it has added any.
func Open() (bool, error) {
	return change(func(conn *nftables.Conn, c chain) (changed bool, err error) {
		for _, a := range acceptRules {
			if !c.deniesByDefault() || slices.ContainsFunc(c.rules, func(r ruleset.Rule) bool { return r.HasComment(a.comment) }) {
				continue
			}
			// iptables refuses a whole table that has a rule in any other form than its own.
			conn.InsertRule(&nftables.Rule{
				Table: c.Table, Chain: c.Chain, UserData: userdata.AppendString(nil, userdata.TypeComment, a.comment),
				Exprs: []expr.Any{
					&expr.Meta{Key: a.key, Register: 1},
					&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte(filter.EgressName + "\x00")},
					&expr.Counter{},
					&expr.Verdict{Kind: expr.VerdictAccept},
				},
			})
			changed = true
		}
		return changed, nil
	})
}

// Close removes the rules of Open, and reports whether there were any.
func Close() (bool, error) {
	return change(func(conn *nftables.Conn, c chain) (changed bool, err error) {
		for _, r := range c.rules {
			for _, a := range acceptRules {
				if r.HasComment(a.comment) {
					err = errors.Join(err, conn.DelRule(&nftables.Rule{Table: c.Table, Chain: c.Chain, Handle: r.Handle()}))
					changed = true
				}
			}
		}
		return changed, err
	})
}

// change edits each forward chain in a transaction of its own, because the owner of a table can lock it.
func change(edit func(*nftables.Conn, chain) (bool, error)) (changed bool, failed error) {
	chains, failed := chainsAt(nftables.ChainHookForward, model.IPv4)
	for _, c := range chains {
		conn := &nftables.Conn{}
		edited, err := edit(conn, c)
		if err == nil {
			err = conn.Flush()
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("change the chain %s of the table %s: %w", c.Name, c.Table.Name, err))
		} else if edited {
			changed = true
		}
	}
	return changed, failed
}
