package source

import (
	"bytes"
	"encoding/json"
	"strings"

	"kvnet/model"
)

// Same reports whether two objects, or none, are stored as the same text.
func Same(a, b model.Object) bool {
	if a == nil || b == nil || a == b {
		return a == b
	}
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

// Adopt makes o the origin of an object that is to be stored.
func (o *Object) Adopt(next model.Object) { model.SetOrigin(next, o.Origin()) }

// IsTeams reports whether a stored object came from a kind of teams.
func IsTeams(o model.Object) bool { return strings.Contains(model.OriginOf(o).Kind, ".") }
