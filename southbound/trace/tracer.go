package trace

import (
	"slices"

	"kvnet/southbound/flow"
)

// Bounds for rules that lead in a circle.
const (
	maxSteps   = 256     // of one path
	maxLookups = 1 << 14 // of all copies of a packet
)

// Tracer traces the packets of one exchange. It remembers their connections, so that an answer
// is translated back.
type Tracer struct {
	// Bucket says which bucket select groups take, modulo their number.
	Bucket int
	// Buckets is the largest number of buckets that a select group had to choose from. Buckets with the
	// same actions count as one.
	Buckets int

	network     Network
	connections map[entry]*connection
	paths       []Path
	lookups     int
}

// New returns a Tracer that knows no connection.
func New(n Network) *Tracer { return &Tracer{network: n, connections: map[entry]*connection{}} }

// cursor is a copy of a packet on its way through a bridge.
type cursor struct {
	Packet
	bridge *Bridge
	in     Port
	other  map[flow.Field]uint64 // fields that Packet lacks; shared by copies, so replaced on write
	ct     tracking

	steps []Step
	// reported is how many of the steps are part of a path already.
	reported int
}

// Trace returns the ways of all copies of a packet that comes to a bridge by a port.
func (t *Tracer) Trace(b *Bridge, in Port, p Packet) []Path {
	t.paths, t.lookups = nil, 0
	t.enter(nil, b, in, p.withTTL())
	return t.paths
}

func (t *Tracer) enter(steps []Step, b *Bridge, in Port, p Packet) {
	t.fork(&cursor{Packet: p, bridge: b, in: in, steps: steps}, func(c *cursor) { t.table(c, 0) })
}

// fork goes on with a copy of the packet.
func (t *Tracer) fork(c *cursor, do func(*cursor)) {
	clone := *c
	clone.reported, c.reported = 0, len(c.steps)
	do(&clone)
	if clone.reported < len(clone.steps) {
		t.end(&clone, Dropped, Port{})
	}
}

func (t *Tracer) end(c *cursor, e End, p Port) {
	c.reported = len(c.steps)
	t.paths = append(t.paths, Path{Steps: c.steps, End: e, Port: p, Packet: c.Packet})
}

func (t *Tracer) table(c *cursor, table uint8) { t.tableFrom(c, c.in, table) }

// tableFrom looks the packet up as if it had arrived on in, and applies the rule that it finds.
func (t *Tracer) tableFrom(c *cursor, in Port, table uint8) {
	if t.lookups++; t.lookups > maxLookups || len(c.steps) > maxSteps {
		t.end(c, Loop, Port{})
		return
	}
	key := *c
	key.in = in
	if c.Fragment != 0 { // only actions can read these, even in the first fragment
		key.SrcPort, key.DstPort, key.ICMPType, key.Code = 0, 0, 0, 0
	}
	r, tied := c.bridge.lookup(table, &key)
	c.steps = append(slices.Clip(c.steps), Step{Bridge: c.bridge, In: c.in, Packet: c.Packet, Table: table, Rule: r, Tied: tied})
	if r == nil {
		return
	}
	// A path ends at the rule that decides to drop, not at the one that counts.
	if t.apply(c, r.Actions) && r.Goto != 0 && r.Goto != flow.TableDrops {
		t.table(c, r.Goto)
	}
}

// toLog makes a copy for the connection log, which is no path of the packet.
var toLog flow.Action = flow.Resubmit{Table: flow.TableLog}

// apply does actions. Meters let the packet pass, and nothing is learned. It returns false if an
// expired TTL has stopped it.
func (t *Tracer) apply(c *cursor, actions []flow.Action) bool {
	for _, a := range actions {
		switch a := a.(type) {
		case flow.Resubmit:
			t.table(c, a.Table)
		case flow.ResubmitFrom:
			in, _ := c.bridge.Port(a.Port)
			t.tableFrom(c, in, a.Table)
		case flow.DecTTL:
			if c.TTL <= 1 {
				return false
			}
			flow.Rewrite(c, a)
		case flow.CheckLength:
			result := c.Get(a.Into) &^ 1
			if c.Length > a.Max {
				result |= 1
			}
			c.Set(a.Into, result)
		case flow.Clone:
			if !slices.Contains(a.Actions(), toLog) {
				t.fork(c, func(c *cursor) { t.apply(c, a.Actions()) })
			}
		case flow.CT:
			if c.ct = t.track(c, a); a.Table != 0 {
				t.fork(c, func(c *cursor) { t.table(c, a.Table) })
			}
			c.ct = tracking{}
		case flow.ClearCT:
			c.ct = tracking{}
		case flow.ToGroup:
			t.group(c, c.bridge.Groups[a.ID])
		case flow.ToControllerID, flow.ToControllerWithData:
			t.output(c, flow.Controller)
		case flow.Output:
			t.output(c, a.Port)
		default:
			flow.Rewrite(c, a)
		}
	}
	return true
}

func (t *Tracer) group(c *cursor, g flow.Group) {
	if t.lookups++; t.lookups > maxLookups { // groups of others may lead to each other
		t.end(c, Loop, Port{})
		return
	}
	buckets := g.Buckets
	if g.Type == flow.GroupSelect && len(buckets) > 0 {
		buckets = distinct(buckets)
		t.Buckets, buckets = max(t.Buckets, len(buckets)), buckets[t.Bucket%len(buckets):][:1]
	}
	for _, b := range buckets {
		t.fork(c, func(c *cursor) { t.apply(c, b.Actions) })
	}
}

// distinct returns the first of the buckets with the same actions.
func distinct(buckets []flow.Bucket) (out []flow.Bucket) {
	for _, b := range buckets {
		if !slices.ContainsFunc(out, func(o flow.Bucket) bool { return slices.Equal(o.Actions, b.Actions) }) {
			out = append(out, b)
		}
	}
	return out
}
