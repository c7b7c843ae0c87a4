package diagnosis

import (
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// Findings runs the Checks of at least some severity. The object need not be stored.
func Findings(db state.Snapshot, o model.Object, least lint.Severity) lint.Findings {
	switch x := o.(type) {
	case *model.Network:
		o = withAge(db, x)
	case *model.Router:
		o = withAge(db, x)
	case *model.Port:
		o = withAge(db, x)
	case *model.FloatingIP:
		o = withAge(db, x)
	}
	return Checks.Run(db, o, least)
}

// Warnings returns the texts of the first findings about an object that is being written.
func Warnings(db state.Snapshot, o model.Object) []string {
	return Findings(db, o, lint.OnWrite).Bounded().Strings()
}

// Standing is Warnings for an object that was written some time ago.
func Standing(db state.Snapshot, o model.Object) []string {
	return Findings(db, o, lint.Advisory).Bounded().Strings()
}
