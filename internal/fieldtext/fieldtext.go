// Package fieldtext has sentences that name fields. REST and Kubernetes have different names for many fields, so a
// sentence keeps its fields' paths apart from its words.
package fieldtext

import (
	"fmt"
	"strings"
)

// separator surrounds each path. No UTF-8 text has this byte, so a user's value cannot pass for a path.
const separator = "\xff"

var braces = strings.NewReplacer("{", separator, "}", separator)

// Text is a sentence. The zero Text is empty.
type Text struct {
	// Field is the path of the field that the sentence is about, or empty.
	Field  string
	marked string
}

// New is like fmt.Sprintf for a format that has paths in braces, as in "{routes[%d].nexthop} is outside of {cidr}".
// A path at its start becomes Field.
func New(format string, args ...any) Text {
	t := Text{marked: fmt.Sprintf(braces.Replace(format), args...)}
	if rest, ok := strings.CutPrefix(t.marked, separator); ok {
		t.Field, _, _ = strings.Cut(rest, separator)
	}
	return t
}

// IsZero reports whether the text is empty.
func (t Text) IsZero() bool { return t == Text{} }

func (t Text) String() string { return strings.ReplaceAll(t.marked, separator, "") }

// Renamed returns the text with other paths.
func (t Text) Renamed(rename func(path string) string) Text {
	parts := strings.Split(t.marked, separator)
	for i := 1; i < len(parts); i += 2 {
		parts[i] = rename(parts[i])
	}
	t.marked = strings.Join(parts, separator)
	if t.Field != "" {
		t.Field = rename(t.Field)
	}
	return t
}

// List is a list of sentences.
type List []Text

// One returns a list of one sentence. Its arguments are those of New.
func One(format string, args ...any) List { return List{New(format, args...)} }

// Add appends a sentence. Its arguments are those of New.
func (l *List) Add(format string, args ...any) { *l = append(*l, New(format, args...)) }

// Strings returns the sentences of several lists.
func Strings(lists ...List) (out []string) {
	for _, l := range lists {
		for _, t := range l {
			out = append(out, t.String())
		}
	}
	return out
}
