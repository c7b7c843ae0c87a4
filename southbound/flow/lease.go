package flow

import "kvnet/southbound/internal/ofwire"

// TemporaryRule is a rule that expires. No handler emits it, so its cookie is not one of kvnet's.
type TemporaryRule struct {
	Rule    Rule
	Timeout uint16 // in seconds
}

// Cookie is the same for all rules of a table and priority.
func (r TemporaryRule) Cookie() uint64 {
	return 0x6c<<56 | uint64(r.Rule.Table)<<16 | uint64(r.Rule.Priority)
}

// Lease is a TemporaryRule that tells the pipeline that its holder is alive. It writes a register in all packets of a table, and
// expires unless the holder renews it.
type Lease struct {
	Table    uint8
	Priority uint16
	Set      Load // of a register
	Timeout  uint16
}

// Cookie identifies the lease on its switch.
func (l Lease) Cookie() uint64 { return TemporaryRule{Rule: l.Rule()}.Cookie() }

// Rule returns the rule without its timeout.
func (l Lease) Rule() Rule {
	return Rule{Table: l.Table, Priority: l.Priority, Actions: []Action{l.Set}}
}

// AppendRenewal appends the encoding of a learn action that adds the same rule.
func (l Lease) AppendRenewal(b []byte) []byte {
	start := len(b)
	b = beginAction(b, nicira(ofwire.NiciraLearn))
	b = be.AppendUint16(b, 0) // no idle timeout
	b = be.AppendUint16(be.AppendUint16(b, l.Timeout), l.Priority)
	b = be.AppendUint16(be.AppendUint64(b, l.Cookie()), ofwire.LearnReport)
	b = append(b, l.Table, 0, 0, 0, 0, 0)
	register, _ := l.Set.Field.nxm()
	b = be.AppendUint32(appendLearnHead(b, ofwire.LearnValue|ofwire.LearnLoad, register), uint32(l.Set.Value))
	return endAction(appendLearnField(b, register), start)
}
