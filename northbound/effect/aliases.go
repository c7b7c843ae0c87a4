package effect

import "kvnet/northbound/internal/diagnosis"

// Warnings that many ports may have, for callers that summarise them.
const (
	PortOnAnyWorker = diagnosis.PortOnAnyWorker
)

// These functions are documented in package diagnosis.
var (
	Causes           = diagnosis.Causes
	ChangedIPv6      = diagnosis.ChangedIPv6
	DeclinedAddress  = diagnosis.DeclinedAddress
	DownMembers      = diagnosis.DownMembers
	Individual       = diagnosis.Individual
	Learned          = diagnosis.Learned
	NameSwitches     = diagnosis.NameSwitches
	Problems         = diagnosis.Problems
	SegmentConflicts = diagnosis.SegmentConflicts
	Standing         = diagnosis.Standing
	SwitchName       = diagnosis.SwitchName
	Uncontrolled     = diagnosis.Uncontrolled
	Unused           = diagnosis.Unused
	VMName           = diagnosis.VMName
	Waits            = diagnosis.Waits
	Warnings         = diagnosis.Warnings
)
