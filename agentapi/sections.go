package agentapi

import (
	"cmp"

	"kvnet/model/connlog"
)

// Sections are the optional parts of a line of NamesPath. Each replaces its former value as a whole. One that is nil stays
// as it was, or in the first line is empty.
type Sections struct {
	// Log has the sources of the connection log.
	Log *connlog.Sources `json:"log,omitempty"`
	// Moves has the live migrations to and from the node.
	Moves *Moves `json:"moves,omitempty"`
}

// Merge takes in the sections of a later line.
func (s *Sections) Merge(later Sections) {
	s.Log = cmp.Or(later.Log, s.Log)
	s.Moves = cmp.Or(later.Moves, s.Moves)
}

// Stored returns the sections that an agent keeps across a restart.
func (s *Sections) Stored() (stored Sections) {
	if !s.Log.IsEmpty() {
		stored.Log = s.Log
	}
	return stored
}
