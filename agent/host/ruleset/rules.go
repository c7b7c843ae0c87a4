package ruleset

import (
	"bytes"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"github.com/mdlayher/netlink/nlenc"
	"golang.org/x/sys/unix"
)

// Rule has the netlink attributes of an installed rule.
type Rule []byte

// Rules returns the rules of a chain, in their order.
func Rules(c *nftables.Chain) (rules []Rule, err error) {
	items, err := dump(unix.NFT_MSG_GETRULE, c.Table, netlink.Attribute{Type: unix.NFTA_RULE_CHAIN, Data: nlenc.Bytes(c.Name)})
	for _, item := range items {
		rules = append(rules, item)
	}
	return rules, err
}

// Handle identifies the rule in its table.
func (r Rule) Handle() uint64 { return number(value(r, unix.NFTA_RULE_HANDLE)) }

// HasComment also finds a comment that iptables-restore has turned into a match.
func (r Rule) HasComment(text string) bool { return bytes.Contains(r, nlenc.Bytes(text)) }

// DeniesAll reports whether the rule drops or rejects every packet.
func (r Rule) DeniesAll() bool {
	for _, e := range values(value(r, unix.NFTA_RULE_EXPRESSIONS), unix.NFTA_LIST_ELEM) {
		data := value(e, unix.NFTA_EXPR_DATA)
		switch nlenc.String(value(e, unix.NFTA_EXPR_NAME)) {
		case "counter", "log":
		case "match":
			if nlenc.String(value(data, unix.NFTA_MATCH_NAME)) != "comment" {
				return false
			}
		case "reject":
			return true
		case "target":
			return nlenc.String(value(data, unix.NFTA_TARGET_NAME)) == "REJECT"
		case "immediate":
			code := value(data, unix.NFTA_IMMEDIATE_DATA, unix.NFTA_DATA_VERDICT, unix.NFTA_VERDICT_CODE)
			return len(code) > 0 && number(code) == uint64(expr.VerdictDrop)
		default:
			return false
		}
	}
	return false
}

// Append adds rules to a chain in one transaction. Each gets the encoded expression last as its end.
func Append(c *nftables.Chain, rules [][]expr.Any, last []byte) error {
	delimiter := func(kind netlink.HeaderType) netlink.Message {
		return netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request}, Data: []byte{0, 0, 0, unix.NFNL_SUBSYS_NFTABLES}}
	}
	batch := []netlink.Message{delimiter(unix.NFNL_MSG_BATCH_BEGIN)}
	for _, rule := range rules {
		encoder := netlink.NewAttributeEncoder()
		encoder.String(unix.NFTA_RULE_TABLE, c.Table.Name)
		encoder.String(unix.NFTA_RULE_CHAIN, c.Name)
		encoder.Nested(unix.NFTA_RULE_EXPRESSIONS, func(list *netlink.AttributeEncoder) error {
			for _, e := range rule {
				list.Do(netlink.Nested|unix.NFTA_LIST_ELEM, func() ([]byte, error) { return expr.Marshal(byte(c.Table.Family), e) })
			}
			list.Bytes(netlink.Nested|unix.NFTA_LIST_ELEM, last)
			return nil
		})
		attributes, err := encoder.Encode()
		if err != nil {
			return err
		}
		batch = append(batch, request(unix.NFT_MSG_NEWRULE, netlink.Create|netlink.Append, c.Table.Family, attributes))
	}
	batch[len(batch)-1].Header.Flags |= netlink.Acknowledge // any error precedes it
	_, err := exchange(append(batch, delimiter(unix.NFNL_MSG_BATCH_END))...)
	return err
}
