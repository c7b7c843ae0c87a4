package connlog

// Step takes the place of the verdict in the register of a copy. The leader's rules and the agent's hand a copy to each other with it.
type Step uint32

// The steps. The lower bits are those of the verdicts.
const (
	// StepMuted is set by the agent for a flow that it has just logged. No rule matches it.
	StepMuted Step = 8 << iota
	// StepEstablished is set by the leader for an established connection that only an audit group allows.
	StepEstablished
	// StepUnreported is set by the agent if that connection lacks its present Stamp.
	StepUnreported
	// StepReport is set by the leader while the packet passes the meter to the agent.
	StepReport
)

// Stamp is kept in the conntrack label of an audited connection that was copied to the agent. It is 0 before that.
type Stamp uint32

// NewStamp returns the stamp for one round of reports. audit is PortAudit.ID.
func NewStamp(audit, round uint16) Stamp { return Stamp(max(audit, 1))<<16 | Stamp(round) }

// SameAudit reports whether two stamps differ at most in their round.
func (s Stamp) SameAudit(other Stamp) bool { return s>>16 == other>>16 }
