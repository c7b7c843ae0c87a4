package model

import (
	"fmt"
	"strings"

	"kvnet/internal/quote"
)

// maxFaults bounds the number of sentences in one error.
const maxFaults = 8

// Faults are sentences about what is wrong with an object. Each names the field by its
// path in ONOS's JSON.
type Faults []string

// Add appends a sentence.
func (f *Faults) Add(format string, args ...any) {
	*f = append(*f, fmt.Sprintf(format, args...))
}

// Err returns an *InvalidError that says what the faults are, or nil if there are none.
func (f Faults) Err() error {
	if len(f) == 0 {
		return nil
	}
	text := strings.Join(f[:min(len(f), maxFaults)], "; ")
	if len(f) > maxFaults {
		text += fmt.Sprintf("; and %d more", len(f)-maxFaults)
	}
	return &InvalidError{text}
}

// Full reports whether further faults would not be shown.
func (f Faults) Full() bool { return len(f) > maxFaults }

// InvalidError says what is wrong with an object or a body.
type InvalidError struct{ Message string }

// Error implements error.
func (e *InvalidError) Error() string { return e.Message }

// Shown returns a value from outside as it appears in a sentence: never longer than what
// helps.
func Shown(s string) string { return quote.Short(s) }
