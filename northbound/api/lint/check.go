// Package lint defines checks, the named warnings about objects. It has those that a client can run without a server,
// and package diagnosis adds the others.
package lint

import (
	"cmp"
	"slices"
	"sync"

	"kvnet/internal/fieldtext"
	"kvnet/model"
	"kvnet/model/state"
)

// Severity says what a finding means for its object. A greater one is worse.
type Severity int

// The values of Severity.
const (
	// OnWrite is shown only to the writer. Afterwards another object has the finding, or the object's rules wait.
	OnWrite Severity = iota
	// Advisory is about a value that works as it is written, but is likely to be a mistake.
	Advisory
	// Degraded says that a part of the object does not work. It stays Ready.
	Degraded
	// Blocking keeps the object from being Ready.
	Blocking
)

func (s Severity) String() string {
	return [...]string{"on write", "advisory", "degraded", "blocking"}[s]
}

// Func examines an object of any kind, which need not be stored. It reads only db.View, so its reads can be recorded.
type Func func(db state.Snapshot, o model.Object) Findings

// Check is one kind of warning.
type Check struct {
	// Name never changes, because users list it in an annotation.
	Name     string
	Severity Severity
	// Summary is the check's line in the manual.
	Summary string
	// Field is the REST path of the example's finding, and of any finding that names no field itself.
	Field string
	// Example has writes of the form KIND/NAME {FIELDS}, separated by "; ". The last one gets the finding.
	// They change the site of cli/checks_test.go, and a new name copies the first object of its kind.
	Example string
	// NotInKubernetes says why the check has no example in northbound/kubernetes/testdata/checks. It is not run for VMs then.
	NotInKubernetes string
	// Code is that of the findings as problems, if it is not model.CodeWarning.
	Code model.ProblemCode
	// FindsMissing says that the check is about absent objects, and so needs all that exist.
	FindsMissing bool
	// ForPlain says that the check also applies to plain networks and the objects in them, which have no addresses or groups.
	ForPlain bool
	// HasOwnFinding says that the finding follows from a fault of a node or a VM, which kvnet check reports in its place.
	HasOwnFinding bool
	// Run is nil if the stored object does not show the mistake. Then the readers of the input report it.
	Run Func
}

// For makes a Func of a function for one kind.
func For[T model.Object](run func(state.Snapshot, T) Findings) Func {
	return func(db state.Snapshot, o model.Object) Findings {
		if x, ok := o.(T); ok {
			return run(db, x)
		}
		return nil
	}
}

// single is For for a function that reads no other object.
func single[T model.Object](run func(T) Findings) Func {
	return For(func(_ state.Snapshot, o T) Findings { return run(o) })
}

// ofModel is For for a function of package model.
func ofModel[T model.Object](run func(T) fieldtext.List) Func {
	return single(func(o T) Findings { return FromTexts(run(o)) })
}

// Join returns a Func that runs several.
func Join(funcs ...Func) Func {
	return func(db state.Snapshot, o model.Object) (out Findings) {
		for _, run := range funcs {
			out = append(out, run(db, o)...)
		}
		return out
	}
}

// Table is a list of checks.
type Table []*Check

// Named returns a check, or nil.
func (t Table) Named(name string) *Check {
	for _, c := range t {
		if c.Name == name {
			return c
		}
	}
	return nil
}

// Run returns the findings of at least some severity, the worst first.
func (t Table) Run(db state.Snapshot, o model.Object, least Severity) (out Findings) {
	plain := isPlain(db, o)
	for _, c := range t {
		if c.Severity < least || c.Run == nil || plain && !c.ForPlain {
			continue
		}
		for _, f := range c.Run(db, o) {
			f.Check = c
			f.Object = model.RefOf(o)
			f.Field = cmp.Or(f.Field, c.Field)
			out = append(out, f)
		}
	}
	slices.SortStableFunc(out, func(a, b Finding) int { return cmp.Compare(b.Check.Severity, a.Check.Severity) })
	return out
}

// isPlain reports whether an object is a plain network, or would take its own address from one.
func isPlain(db state.Snapshot, o model.Object) bool {
	switch x := o.(type) {
	case *model.Network:
		return x.Plain
	case *model.Port:
		return db.Network(x.NetworkID).IsPlain()
	case *model.LoadBalancer:
		return db.Network(x.NetworkID).IsPlain()
	case *model.Router:
		return x.External != nil && db.Network(x.External.NetworkID).IsPlain()
	}
	return false
}

var noObjects = sync.OnceValue(func() state.Snapshot { return state.New().Snapshot() })

// Alone returns the findings that hold whatever other objects exist.
func Alone(o model.Object) Findings {
	return slices.DeleteFunc(Checks.Run(noObjects(), o, OnWrite), func(f Finding) bool { return f.Check.FindsMissing })
}
