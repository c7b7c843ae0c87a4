package switchsync

import (
	"hash/maphash"

	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// seed differs between processes, so that nobody can choose edits that cancel out.
var seed = maphash.MakeSeed()

// checksum stands for a set of rules in any order. It is the sum of their hashes, and is never stored or sent.
type checksum uint64

func checksumOf(f *ruleset.Flow) checksum { return hashRule(f.Cookie, f.Slot, f.Instructions, 0) }

func reportedChecksum(f *openflow.FlowStats) checksum {
	return hashRule(f.Cookie, ruleset.SlotOf(f.Table, f.Priority, f.MatchBytes), f.InstructionBytes, f.Idle|f.Hard)
}

func hashRule(cookie uint64, slot ruleset.Slot, instructions []byte, timeout uint16) checksum {
	return checksum(maphash.Comparable(seed, [...]uint64{cookie, uint64(slot), maphash.Bytes(seed, instructions), uint64(timeout)}))
}

// uncertainKeys selects the wanted flows that would spoil the checksum of an untouched switch,
// and those that may be wrong although it matches: see rejectUnlimitedCopies.
func (s *Syncer) uncertainKeys() ruleset.Keys {
	d := &s.diff
	rules := make([]ruleset.Rule, 0, len(d.additions))
	for _, f := range d.additions {
		rules = append(rules, f.Rule())
	}
	return ruleset.KeysOf(rules).Union(d.reencoded).Union(s.logging.Keys())
}
