package flowsave

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow/wire"
)

// Conn is a connection to a bridge. The bridge listens: it is its management socket,
// or a passive controller. Deadlines are those of the net.Conn.
type Conn struct {
	conn   net.Conn
	reader *wire.Reader
	xid    uint32
}

// Rules are the rules and groups of a bridge.
type Rules struct {
	meters, groups, flows [][]byte // as messages that add them; only Snapshot reads meters
}

// maxRules bounds how much is kept of a bridge, in bytes.
const maxRules = 256 << 20

var be = binary.BigEndian

// Open greets the bridge. Close the net.Conn after use.
func Open(conn net.Conn) (*Conn, error) {
	c := &Conn{conn: conn, reader: wire.NewReader(conn)}
	if err := c.send(wire.TypeHello, nil); err != nil {
		return nil, err
	}
	h, _, err := c.reader.Next()
	if err != nil {
		return nil, fmt.Errorf("read the OpenFlow hello of the bridge: %w", err)
	}
	if h.Type != wire.TypeHello || h.Version < wire.Version {
		return nil, fmt.Errorf("the bridge doesn't speak OpenFlow 1.3, but version %d", h.Version)
	}
	return c, nil
}

func (c *Conn) send(typ uint8, body []byte) error {
	c.xid++
	b := be.AppendUint16([]byte{wire.Version, typ}, uint16(wire.HeaderLen+len(body)))
	_, err := c.conn.Write(append(be.AppendUint32(b, c.xid), body...))
	return err
}

// Save reads all rules and groups.
func (c *Conn) Save() (*Rules, error) {
	r := &Rules{}
	// All tables, ports, groups and cookies.
	all := []byte{wire.AllTables, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0}
	all = append(all, make([]byte, 16)...)
	all = append(all, 0, 1, 0, 4, 0, 0, 0, 0) // any match
	var err error
	if r.flows, err = c.collect(wire.MultipartFlow, all, addFlow); err != nil {
		return nil, fmt.Errorf("read the rules of the bridge: %w", err)
	}
	if r.groups, err = c.collect(wire.MultipartGroupDesc, nil, addGroup); err != nil {
		return nil, fmt.Errorf("read the groups of the bridge: %w", err)
	}
	return r, nil
}

// collect asks for statistics and turns each entry into a message that adds it.
func (c *Conn) collect(typ uint16, body []byte, add func([]byte) ([]byte, error)) ([][]byte, error) {
	request := append(be.AppendUint16(nil, typ), 0, 0, 0, 0, 0, 0)
	if err := c.send(wire.TypeMultipartRequest, append(request, body...)); err != nil {
		return nil, err
	}
	var out [][]byte
	for size := 0; ; {
		b, err := c.answer(wire.TypeMultipartReply)
		if err != nil {
			return nil, err
		}
		if size += len(b); size > maxRules {
			return nil, fmt.Errorf("they take more than %d bytes", maxRules)
		}
		_, more, entries, err := wire.DecodeMultipart(b)
		if err != nil {
			return nil, err
		}
		for len(entries) > 0 {
			if len(entries) < 2 || int(be.Uint16(entries)) > len(entries) {
				return nil, wire.ErrLength
			}
			n := be.Uint16(entries)
			m, err := add(entries[:n])
			if err != nil {
				return nil, err
			}
			out, entries = append(out, m), entries[n:]
		}
		if !more {
			return out, nil
		}
	}
}

// answer waits for the answer to the last request and passes over what the bridge says
// unasked.
func (c *Conn) answer(typ uint8) ([]byte, error) {
	for {
		h, b, err := c.reader.Next()
		switch {
		case err != nil:
			return nil, err
		case h.XID != c.xid:
		case h.Type == wire.TypeError:
			return nil, refusal(b)
		case h.Type == typ:
			return b, nil
		}
	}
}

func refusal(b []byte) error {
	e, err := wire.DecodeError(b)
	if err != nil {
		return err
	}
	return fmt.Errorf("the bridge refused it (error %d/%d)", e.Type, e.Code)
}

// Lengths of the fixed parts: of an entry of the flow statistics, which is also that of
// a FLOW_MOD, and of a description of a group.
const (
	flowFixed  = 48
	groupFixed = 8
)

// addFlow turns an entry of the flow statistics into a FLOW_MOD. Match and instructions
// follow the fixed part in both.
func addFlow(e []byte) ([]byte, error) {
	if len(e) < flowFixed {
		return nil, wire.ErrLength
	}
	b := be.AppendUint16([]byte{wire.Version, wire.TypeFlowMod}, uint16(len(e)))
	b = append(b, 0, 0, 0, 0)
	b = append(b, e[24:32]...)               // cookie
	b = append(b, 0, 0, 0, 0, 0, 0, 0, 0)    // its mask
	b = append(b, e[2], 0)                   // table; add
	b = append(b, e[14:18]...)               // timeouts
	b = append(b, e[12:14]...)               // priority
	b = append(b, 0xff, 0xff, 0xff, 0xff)    // no buffer
	b = append(b, make([]byte, 8)...)        // port and group are for deletes
	b = append(append(b, e[18:20]...), 0, 0) // flags
	return append(b, e[flowFixed:]...), nil
}

// addGroup turns the description of a group into a GROUP_MOD.
func addGroup(e []byte) ([]byte, error) {
	if len(e) < groupFixed {
		return nil, wire.ErrLength
	}
	b := be.AppendUint16([]byte{wire.Version, wire.TypeGroupMod}, uint16(len(e)+8))
	b = append(b, 0, 0, 0, 0, 0, 0, e[2], 0) // transaction id; add; type
	return append(b, e[4:]...), nil
}

// Len is the number of rules, groups and meters.
func (r *Rules) Len() int { return len(r.meters) + len(r.groups) + len(r.flows) }

// messages returns the messages in the order in which a bridge accepts them.
func (r *Rules) messages() [][]byte { return slices.Concat(r.meters, r.groups, r.flows) }

// Without leaves out the rules whose cookie is equal under the mask.
func (r *Rules) Without(cookie, mask uint64) *Rules {
	out := &Rules{meters: r.meters, groups: r.groups}
	for _, f := range r.flows {
		if be.Uint64(f[8:])&mask != cookie {
			out.flows = append(out.flows, f)
		}
	}
	return out
}

// WithoutLog leaves out kvnet's rules for the connection log. If the bridge refused their meters, they would have no limit.
func (r *Rules) WithoutLog() *Rules {
	const atCookie, atTable = 8, 24
	flows := slices.DeleteFunc(slices.Clone(r.flows), func(f []byte) bool {
		return f[atTable] == flow.TableLog && be.Uint64(f[atCookie:])&flow.CookieMask == flow.CookieMark
	})
	return &Rules{meters: r.meters, groups: r.groups, flows: flows}
}

// Restore adds the rules and groups. Those that the bridge refuses are named by their
// number in the error; the others are there.
func (c *Conn) Restore(r *Rules) error {
	first := c.xid + 1
	var batch []byte
	for i, m := range r.messages() {
		c.xid++
		batch = append(batch, m...)
		be.PutUint32(batch[len(batch)-len(m)+4:], c.xid)
		if len(batch) >= 64<<10 || i == r.Len()-1 {
			if _, err := c.conn.Write(batch); err != nil {
				return fmt.Errorf("restore the rules of the bridge: %w", err)
			}
			batch = batch[:0]
		}
	}
	if err := c.send(wire.TypeBarrierRequest, nil); err != nil {
		return fmt.Errorf("restore the rules of the bridge: %w", err)
	}
	refused, reason := 0, errors.New("")
	for {
		h, b, err := c.reader.Next()
		switch {
		case err != nil:
			return fmt.Errorf("restore the rules of the bridge: %w", err)
		case h.Type == wire.TypeError && h.XID >= first && h.XID <= c.xid:
			if refused++; refused == 1 {
				reason = refusal(b)
			}
		case h.Type == wire.TypeBarrierReply && h.XID == c.xid:
			if refused > 0 {
				return fmt.Errorf("restore the rules of the bridge: %d of %d failed, the first one because %w", refused, r.Len(), reason)
			}
			return nil
		}
	}
}
