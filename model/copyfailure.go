package model

// CopyFailure says that a recent live migration has left some of a port's conntrack entries behind. It exists in memory only.
type CopyFailure struct {
	Meta
	MAC MAC
	// PortCreated tells the port from a later one with that MAC.
	PortCreated int64
	// Target is the hostname of the node to which the VM has migrated.
	Target string
	// Cause is a clause for people, in which "them" stands for the connections and "its" refers to the target.
	Cause string
}

// Kind implements Object.
func (*CopyFailure) Kind() Kind { return KindCopyFailure }

// Key implements Object.
func (f *CopyFailure) Key() string { return f.MAC.String() }
