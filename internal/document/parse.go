package document

import (
	"bytes"
	"errors"
	"unicode/utf8"

	"kvnet/internal/quote"
	"kvnet/internal/textfile"
)

// The limits of one file. Aliases count with all that they stand for.
const (
	MaxDepth  = 64
	MaxValues = 1_000_000
	MaxText   = textfile.MaxSize
)

// Parse returns the documents of a text from package textfile: JSON values in a row, or a YAML stream.
// Empty documents are left out.
func Parse(text []byte) ([]*Node, error) {
	if err := checkUTF8(text); err != nil {
		return nil, err
	}
	if start := bytes.TrimLeft(text, separators); len(start) == 0 || start[0] != '{' && start[0] != '[' {
		return parseYAML(text)
	}
	// YAML's parser refuses some JSON, so JSON comes first. What fails there may be YAML's flow style.
	documents, err := parseJSON(text)
	syntax, ok := errors.AsType[*syntaxError](err)
	if !ok {
		return documents, err
	}
	documents, err = parseYAML(text)
	if _, ok := errors.AsType[*syntaxError](err); ok && syntax.quotedKey {
		return nil, syntax
	}
	return documents, err
}

// ParseJSON is Parse for a text that must be JSON objects or lists.
func ParseJSON(text []byte) ([]*Node, error) {
	if err := checkUTF8(text); err != nil {
		return nil, err
	}
	return parseJSON(text)
}

func checkUTF8(text []byte) error {
	if utf8.Valid(text) {
		return nil
	}
	at := 0
	for r, size := utf8.DecodeRune(text); r != utf8.RuneError || size > 1; r, size = utf8.DecodeRune(text[at:]) {
		at += size
	}
	return Errorf(lineAt(text, at), "byte %#x is not UTF-8: save the file as UTF-8", text[at])
}

// syntaxError is an Error of the JSON or YAML parser.
type syntaxError struct {
	error
	// quotedKey says that the text looked like JSON up to the error.
	quotedKey bool
}

func (e *syntaxError) Unwrap() error { return e.error }

func lineAt(text []byte, offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }

func tooDeep(line int) error {
	return Errorf(line, "the nesting is deeper than the limit of %d levels", MaxDepth)
}

func tooManyValues(line int) error {
	return Errorf(line, "the file exceeds the limit of %d values: split it", MaxValues)
}

// fieldLines holds the line of each field of one object.
type fieldLines map[string]int

// add refuses a name that the object already has.
func (seen fieldLines) add(name string, line int) error {
	if first, ok := seen[name]; ok {
		return Errorf(line, "%q is already defined at line %d; to start another object, use --- or a list item", quote.Short(name), first)
	}
	seen[name] = line
	return nil
}
