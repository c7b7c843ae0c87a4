// Package document parses YAML and JSON into one tree, and writes YAML that reads back unchanged.
// A scalar keeps the text that was typed, and the field that receives it decides its type.
package document

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"kvnet/internal/quote"
)

// Kind is the kind of a Node.
type Kind uint8

// The kinds.
const (
	// Blank is a key or list item without a value, as an unset template variable leaves it.
	Blank Kind = iota
	// Null is an explicit null.
	Null
	Scalar
	List
	Object
)

// Node is a value of a document. Aliases share nodes, so a Node must not be modified.
type Node struct {
	Kind Kind
	Line int
	// Text is the value of a Scalar.
	Text string
	// Items are the elements of a List.
	Items []*Node
	// Fields are the members of an Object. Their names are unique.
	Fields []Field
}

// Field is a member of an object.
type Field struct {
	Name  string
	Line  int
	Value *Node
}

// Error is a mistake at a line of a file.
type Error struct {
	Line    int
	Message string
	// Question follows Message and suggests a correction, such as "; did you mean cidr?".
	Question string
}

// Error implements error.
func (e *Error) Error() string { return fmt.Sprintf("line %d: %s%s", e.Line, e.Message, e.Question) }

// Errorf returns an *Error.
func Errorf(line int, format string, args ...any) error {
	return &Error{Line: line, Message: fmt.Sprintf(format, args...)}
}

// Absent reports whether n is nil, Blank or Null.
func (n *Node) Absent() bool { return n == nil || n.Kind == Blank || n.Kind == Null }

// Get returns the value of a field, or nil.
func (n *Node) Get(name string) *Node {
	for _, f := range n.Fields {
		if f.Name == name {
			return f.Value
		}
	}
	return nil
}

// LineOf returns the line of the value at a path such as rules[0].id, or of its nearest ancestor.
func (n *Node) LineOf(path string) int {
	for step := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '.' || r == '[' || r == ']' }) {
		if i, err := strconv.Atoi(step); err == nil && 0 <= i && i < len(n.Items) {
			n = n.Items[i]
		} else if next := n.Get(step); next != nil {
			n = next
		} else if step != "0" { // one object may stand for a list of one
			break
		}
	}
	return n.Line
}

// String describes the value for a message.
func (n *Node) String() string {
	if n.Kind == Scalar {
		return strconv.Quote(quote.Short(n.Text))
	}
	return [...]string{Blank: "nothing", Null: "null", List: "a list", Object: "an object"}[n.Kind]
}

// Bool reads a boolean of YAML 1.1 in any case, or 0 or 1.
func Bool(text string) (value, ok bool) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "yes", "y", "on", "1":
		return true, true
	case "false", "no", "n", "off", "0":
		return false, true
	}
	return false, false
}

var (
	decimal = regexp.MustCompile(`^[-+]?\d+(\.\d*)?([eE][-+]?\d+)?$`)
	// grouped matches 9.000, which is nine in some countries and nine thousand in others.
	grouped = regexp.MustCompile(`^[-+]?[1-9]\d{0,2}\.\d{3}$`)
)

// Int reads a whole number. Leading zeros do not make it octal.
func Int(text string) (value int64, ok bool) {
	text = strings.TrimSpace(text)
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n, true
	}
	if !decimal.MatchString(text) || grouped.MatchString(text) {
		return 0, false
	}
	f, err := strconv.ParseFloat(text, 64)
	return int64(f), err == nil && f == math.Trunc(f) && math.Abs(f) < 1<<53
}
