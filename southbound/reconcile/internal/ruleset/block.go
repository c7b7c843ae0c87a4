package ruleset

import (
	"hash/maphash"
	"iter"
	"maps"
	"slices"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// seed differs between processes, so that no tenant can choose rules whose hashes collide.
var seed = maphash.MakeSeed()

func hashOf(s string) uint32 { return uint32(maphash.String(seed, s)) }

// Block holds the rules and groups that one owner wants in one set.
type Block struct {
	owner     flow.Owner
	records   string
	extras    *extras       // nil in nearly all blocks
	cookies   []cookieCache // if the rules are shared
	ownerHash uint32
}

// extras are the parts of a block that are not encoded. The maps' keys are offsets of records.
type extras struct {
	announcements map[uint32]*flow.Announcement
	invalid       map[uint32]invalidRule
	groups        []group
}

type invalidRule struct {
	rule flow.Rule
	err  error
}

// Owner returns who wants the block.
func (b *Block) Owner() flow.Owner { return b.owner }

// Equal reports whether two blocks have the same owner and content.
func (b *Block) Equal(o *Block) bool {
	if b.owner != o.owner || b.records != o.records {
		return false
	}
	if b.extras == nil || o.extras == nil {
		return b.extras == o.extras
	}
	return maps.EqualFunc(b.extras.announcements, o.extras.announcements, (*flow.Announcement).Equal) &&
		slices.EqualFunc(b.extras.groups, o.extras.groups, func(x, y group) bool { return x.Equal(y.Group) })
}

// Rules yields the rules of the block.
func (b *Block) Rules() iter.Seq[Rule] {
	return func(yield func(Rule) bool) {
		for offset := 0; offset < len(b.records); {
			rec := record(b.records[offset:])
			if !yield(Rule{hash: rec.hash(), offset: uint32(offset), block: b}) {
				return
			}
			offset += rec.end()
		}
	}
}

// Rule refers to a rule in a block. Its ports are still names.
type Rule struct {
	hash   uint32 // of its table, priority and match
	offset uint32
	block  *Block
}

func (r Rule) record() record { return record(r.block.records[r.offset:]) }

// Owner returns who wants the rule.
func (r Rule) Owner() flow.Owner { return r.block.owner }

// Table returns the rule's table.
func (r Rule) Table() uint8 { return r.record().key()[0] }

// Key identifies the table, priority and match, with the input port by name.
func (r Rule) Key() string { return r.record().key() }

// ToController reports whether the rule sends packets to the controller.
func (r Rule) ToController() bool { return r.record().has(flagController) }

// TranslatesSource reports whether the rule has a source NAT action.
func (r Rule) TranslatesSource() bool { return r.record().has(flagSourceNAT) }

// IsConjunction reports whether the rule is merged with other conjunctions of the same key.
func (r Rule) IsConjunction() bool { return r.record().has(flagConjunction) }

// Announcement returns what to send when the rule is installed, or nil.
func (r Rule) Announcement() *flow.Announcement {
	if !r.record().has(flagAnnouncement) {
		return nil
	}
	return r.block.extras.announcements[r.offset]
}

// Meter returns the rule's meter, if it has one.
func (r Rule) Meter() (flow.Meter, bool) {
	for kind, value := range r.record().eachRef {
		if kind == refMeter {
			return flow.Meter{ID: uint32At(value, 0), Kbps: uint32At(value, 4)}, true
		}
		if kind == refCopyMeter {
			return flow.Meter{ID: uint32At(value, 0), Packets: uint32At(value, 4)}, true
		}
	}
	return flow.Meter{}, false
}

// Zones yields the conntrack zones that the rule uses.
func (r Rule) Zones(yield func(uint16) bool) {
	for kind, value := range r.record().eachRef {
		if kind == refZone && !yield(uint16(uint16At(value, 0))) {
			return
		}
	}
}

// ConflictsWith reports whether two rules of one key can neither be merged nor do the same.
func (r Rule) ConflictsWith(o Rule) bool {
	return (!r.IsConjunction() || !o.IsConjunction()) && r.record().effect() != o.record().effect()
}

// Equal reports whether two rules have the same owner and content.
func (r Rule) Equal(o Rule) bool {
	if r == o {
		return true
	}
	a := r.record()
	b := o.record()
	return r.Owner() == o.Owner() && a[:a.end()] == b[:b.end()] && r.Announcement().Equal(o.Announcement())
}

func (r Rule) excludes(d model.DPID) bool {
	for list := r.record().exceptions(); list != ""; list = list[8:] {
		if model.DPID(uint32At(list, 0))<<32|model.DPID(uint32At(list, 4)) == d {
			return true
		}
	}
	return false
}

// MayHaveDuplicates reports whether two rules of the block may have the same key.
func (b *Block) MayHaveDuplicates() bool {
	hashes := make([]uint32, 0, 64)
	for r := range b.Rules() {
		hashes = append(hashes, r.hash)
	}
	return len(distinct(hashes)) < len(hashes)
}
