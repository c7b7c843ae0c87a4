// Package warning has the findings of named checks as Kubernetes objects show them.
package warning

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"kvnet/internal/dedup"
	"kvnet/internal/fieldtext"
	"kvnet/model"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/diagnosis"
)

// IgnoreAnnotation lists the advisory checks that the owner of an object has dealt with.
const IgnoreAnnotation = "kvnet.io/ignore-warnings"

// Warning is a finding with the fields of a Kubernetes object. Unlike a refusal, it does not keep the object from being stored.
type Warning lint.Finding

// New returns a finding of a check that reads more than the stored object.
func New(check *lint.Check, format string, args ...any) Warning {
	text := fieldtext.New("%s", fmt.Sprintf(format, args...))
	text.Field = check.Field
	return Warning{Text: text, Check: check}
}

// Error ends with the name of the check, which the manual and IgnoreAnnotation use.
func (w Warning) Error() string { return w.String() + " [" + w.Check.Name + "]" }

// CheckOf returns the check that an error comes from, or nil.
func CheckOf(err error) *lint.Check {
	w, _ := errors.AsType[Warning](err)
	return w.Check
}

// IsOnlyAdvisory reports whether an error, which may hold several, has nothing but advisory warnings.
func IsOnlyAdvisory(err error) bool {
	switch x := err.(type) { //nolint:errorlint // it unwraps, to see all where errors.As finds the first
	case Warning:
		return x.Check.Severity == lint.Advisory
	case interface{ Unwrap() []error }:
		return !slices.ContainsFunc(x.Unwrap(), func(e error) bool { return !IsOnlyAdvisory(e) })
	case interface{ Unwrap() error }:
		return IsOnlyAdvisory(x.Unwrap())
	}
	return false
}

// List is a list of warnings.
type List []Warning

// From converts findings.
func From(findings lint.Findings) (out List) {
	for _, f := range findings {
		out = append(out, Warning(f))
	}
	return out
}

// Add appends the result of New.
func (l *List) Add(check *lint.Check, format string, args ...any) {
	*l = append(*l, New(check, format, args...))
}

// Texts returns the warnings as users read them.
func (l List) Texts() (out []string) {
	for _, w := range l {
		out = append(out, w.Error())
	}
	return out
}

// Findings returns findings with those texts.
func (l List) Findings() (out lint.Findings) {
	for _, w := range l {
		f := lint.Finding(w)
		f.Text = fieldtext.New("%s", w.Error())
		out = append(out, f)
	}
	return out
}

// Without returns the warnings of all other checks.
func (l List) Without(checks ...*lint.Check) List {
	return slices.DeleteFunc(slices.Clone(l), func(w Warning) bool { return slices.Contains(checks, w.Check) })
}

// ParseIgnored reads the value of IgnoreAnnotation.
func ParseIgnored(text string) (ignored []*lint.Check, mistakes List) {
	for _, name := range dedup.List(strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })) {
		switch check := diagnosis.Checks.Named(name); {
		case check != nil && check.Severity == lint.Advisory:
			ignored = append(ignored, check)
		case len(mistakes) == lint.MaxShown:
		case check != nil:
			mistakes.Add(diagnosis.UnreadAnnotation, "annotation %s: %s cannot be ignored, because it is not advisory", IgnoreAnnotation, name)
		default:
			mistakes.Add(diagnosis.UnreadAnnotation, "annotation %s: %q is no check of docs/reference/warnings.md", IgnoreAnnotation, model.Shown(name))
		}
	}
	return ignored, mistakes
}
