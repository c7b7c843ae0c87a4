package lint

import (
	"cmp"
	"slices"

	"kvnet/internal/fieldtext"
	"kvnet/model"
)

// Finding is one warning. Its Text has the paths of REST until it is renamed.
type Finding struct {
	fieldtext.Text
	// Check and Object are set by Table.Run.
	Check  *Check
	Object model.Ref
	// Related are the other objects concerned. Unlike the text, they may name those of other namespaces.
	Related []model.Ref
	// Cause and CauseField say what to correct, if rules may wait for the same thing. Without a field, Cause is missing or unreachable.
	Cause      model.Ref
	CauseField string
	// MayPass says that a correct setup has the finding for a moment, so that no write is warned of it.
	MayPass bool
}

// Problem converts a finding of a check.
func (f Finding) Problem() *model.Problem {
	return &model.Problem{
		Code: cmp.Or(f.Check.Code, model.CodeWarning), Object: f.Object, Cause: cmp.Or(f.Cause, f.Object), Field: f.CauseField, Message: f.String(),
	}
}

// Mention is an argument of Found that names a related object.
type Mention struct {
	Ref  model.Ref
	Text string
}

func (m Mention) String() string { return m.Text }

// Name mentions other in a finding about subject. An object of another namespace stays anonymous.
func Name(subject, other model.Object) Mention {
	return Mention{model.RefOf(other), model.NameFor(subject, other)}
}

// Findings is a list of findings.
type Findings []Finding

// Found returns one finding. Its arguments are those of fieldtext.New.
func Found(format string, args ...any) Findings {
	f := Finding{Text: fieldtext.New(format, args...)}
	for _, arg := range args {
		if m, ok := arg.(Mention); ok {
			f.Related = append(f.Related, m.Ref)
		}
	}
	return Findings{f}
}

// FromTexts returns a finding for each text.
func FromTexts(texts fieldtext.List) (out Findings) {
	for _, t := range texts {
		out = append(out, Finding{Text: t})
	}
	return out
}

// Add appends the result of Found.
func (l *Findings) Add(format string, args ...any) { *l = append(*l, Found(format, args...)...) }

func (l Findings) with(change func(*Finding)) Findings {
	out := slices.Clone(l)
	for i := range out {
		change(&out[i])
	}
	return out
}

// At returns the findings with another Field.
func (l Findings) At(field string) Findings { return l.with(func(f *Finding) { f.Field = field }) }

// Concerning returns the findings with more Related objects.
func (l Findings) Concerning(others ...model.Ref) Findings {
	return l.with(func(f *Finding) { f.Related = slices.Concat(f.Related, others) })
}

// CausedBy returns the findings with a Cause and a CauseField.
func (l Findings) CausedBy(cause model.Ref, field string) Findings {
	return l.with(func(f *Finding) {
		f.Cause = cause
		f.CauseField = field
	})
}

// Passing returns the findings with MayPass.
func (l Findings) Passing() Findings { return l.with(func(f *Finding) { f.MayPass = true }) }

// Renamed returns the findings with the paths of another API.
func (l Findings) Renamed(rename func(path string) string) Findings {
	return l.with(func(f *Finding) { f.Text = f.Renamed(rename) })
}

// MaxShown is how many findings about one object are shown, and how many objects one of them lists.
const MaxShown = 8

// Bounded replaces the end of a long list by a count.
func (l Findings) Bounded() Findings {
	more := len(l) - MaxShown
	if more <= 1 {
		return l
	}
	rest := Finding{Text: fieldtext.New("%d more warnings", more), Check: l[MaxShown].Check, Object: l[MaxShown].Object}
	return append(l[:MaxShown:MaxShown], rest)
}

// Strings returns the texts.
func (l Findings) Strings() (out []string) {
	for _, f := range l {
		out = append(out, f.String())
	}
	return out
}

// Problems converts the findings of checks.
func (l Findings) Problems() (out []*model.Problem) {
	for _, f := range l {
		out = append(out, f.Problem())
	}
	return out
}
