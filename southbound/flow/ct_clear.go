package flow

// ClearCT makes the packet untracked, so that the next CT looks it up by the addresses that it has by then.
type ClearCT struct{}

func (ClearCT) action() {}

// String implements Action.
func (ClearCT) String() string { return "ct_clear" }
