package effect

import "kvnet/northbound/diagnosis"

// Warnings that many ports may have, for callers that summarise them.
const (
	PortOnAnyWorker = diagnosis.PortOnAnyWorker
)

// These functions are documented in package diagnosis.
var (
	Causes           = diagnosis.Causes
	DeclinedAddress  = diagnosis.DeclinedAddress
	DownMembers      = diagnosis.DownMembers
	Learned          = diagnosis.Learned
	NameSwitches     = diagnosis.NameSwitches
	SegmentConflicts = diagnosis.SegmentConflicts
	Standing         = diagnosis.Standing
	SwitchName       = diagnosis.SwitchName
	Uncontrolled     = diagnosis.Uncontrolled
	Unused           = diagnosis.Unused
	VMName           = diagnosis.VMName
	Waits            = diagnosis.Waits
	Warnings         = diagnosis.Warnings
)
