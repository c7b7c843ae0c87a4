package model

// Stored returns the revisions of an object.
//
// Deprecated: use Revisions.
func (m *Meta) Stored() *Meta { return m.Revisions() }
