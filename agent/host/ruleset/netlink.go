// Package ruleset does with nftables what the library cannot. It reads rules with any expression, which other programs may have
// written, and writes rules with expressions that the caller has encoded.
package ruleset

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"github.com/mdlayher/netlink/nlenc"
	"golang.org/x/sys/unix"
)

const (
	timeout = 10 * time.Second
	// headerSize is that of struct nfgenmsg.
	headerSize = 4
	// attributeTable has the table's name in the messages of tables, chains, rules and sets.
	attributeTable = 1
)

// exchange sends messages, of which exactly one must have a response, and returns the attributes of each part of that.
func exchange(messages ...netlink.Message) ([][]byte, error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return nil, err
	}
	if _, err := conn.SendMessages(messages); err != nil {
		return nil, err
	}
	responses, err := conn.Receive()
	var parts [][]byte
	for _, r := range responses {
		parts = append(parts, r.Data[min(headerSize, len(r.Data)):])
	}
	return parts, err
}

func request(command netlink.HeaderType, flags netlink.HeaderFlags, family nftables.TableFamily, attributes []byte) netlink.Message {
	return netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | command, Flags: netlink.Request | flags},
		Data:   append([]byte{byte(family), unix.NFNETLINK_V0, 0, 0}, attributes...),
	}
}

// values returns the values of the attributes of one type. Malformed attributes have none.
func values(encoded []byte, kind uint16) (out [][]byte) {
	attributes, _ := netlink.UnmarshalAttributes(encoded)
	for _, a := range attributes {
		if a.Type&^netlink.Nested == kind {
			out = append(out, a.Data)
		}
	}
	return out
}

// value follows a path of nested attributes. It returns nil if one is missing.
func value(encoded []byte, path ...uint16) []byte {
	for _, kind := range path {
		encoded = bytes.Join(values(encoded, kind), nil)
	}
	return encoded
}

// dump returns a table itself, or its chains, rules or sets. The kernel applies filters only to some of these.
func dump(command netlink.HeaderType, t *nftables.Table, filters ...netlink.Attribute) (out [][]byte, err error) {
	attributes, err := netlink.MarshalAttributes(append(filters, netlink.Attribute{Type: attributeTable, Data: nlenc.Bytes(t.Name)}))
	if err != nil {
		return nil, err
	}
	all, err := exchange(request(command, netlink.Dump, t.Family, attributes))
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return nil, fmt.Errorf("read the nftables table %s: %w", t.Name, err)
	}
	for _, item := range all {
		if nlenc.String(value(item, attributeTable)) == t.Name {
			out = append(out, item)
		}
	}
	return out, nil
}

// IgnoreUnsupported returns nil for the error of a kernel without nftables.
func IgnoreUnsupported(err error) error {
	if errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.EINVAL) {
		return nil
	}
	return err
}

// Generation changes with every transaction on any table.
type Generation uint32

// Current returns the generation of the ruleset, or 0 if it cannot be read.
func Current() Generation {
	parts, err := exchange(request(unix.NFT_MSG_GETGEN, 0, nftables.TableFamilyUnspecified, nil))
	if err != nil || len(parts) != 1 {
		return 0
	}
	return Generation(number(value(parts[0], unix.NFTA_GEN_ID)))
}

// Is reports whether two generations are known and equal.
func (g Generation) Is(other Generation) bool { return g != 0 && g == other }

// number reads a big-endian integer of any size.
func number(b []byte) (n uint64) {
	for _, digit := range b {
		n = n<<8 | uint64(digit)
	}
	return n
}
