// Package quote makes names safe to print. A name may hold any character.
package quote

import (
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// IsControl reports whether a character can control a terminal, break a line or reorder its text.
func IsControl(r rune) bool {
	return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// Text returns s, as a Go string literal if it has control characters.
func Text(s string) string {
	if strings.ContainsFunc(s, IsControl) {
		return strconv.Quote(s)
	}
	return s
}

// Message escapes the control characters of a sentence, and leaves the rest as it is.
func Message(s string) string {
	if !strings.ContainsFunc(s, IsControl) {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		if IsControl(r) {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// Sprintf is fmt.Sprintf that escapes the control characters of its arguments, and keeps those of the format.
func Sprintf(format string, args ...any) string {
	safe := make([]any, len(args))
	for i, arg := range args {
		safe[i] = escaped{arg}
	}
	return fmt.Sprintf(format, safe...)
}

type escaped struct{ value any }

// Format implements fmt.Formatter.
func (e escaped) Format(f fmt.State, verb rune) {
	_, _ = io.WriteString(f, Message(fmt.Sprintf(fmt.FormatString(f, verb), e.value)))
}

// maxValue is how many bytes of a value from outside a message shows.
const maxValue = 200

// Short cuts a value from outside to what a message shows of it.
func Short(s string) string { return Truncate(s, maxValue) }

// Truncate cuts s to at most limit bytes, between characters, and appends "…" if it was longer.
func Truncate(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	for limit > 0 && !utf8.RuneStart(s[limit]) {
		limit--
	}
	return s[:limit] + "…"
}

var plainWord = regexp.MustCompile(`^[\w@%+:,./-]+$`)

// Shell returns s as one word of a shell command.
func Shell(s string) string {
	switch {
	case plainWord.MatchString(s):
		return s
	case !strings.ContainsFunc(s, IsControl):
		return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
	}
	var b strings.Builder
	for _, c := range []byte(s) {
		if c < ' ' || c > '~' || c == '\'' || c == '\\' {
			fmt.Fprintf(&b, `\%03o`, c)
		} else {
			b.WriteByte(c)
		}
	}
	return "$'" + b.String() + "'"
}

// Operand is Shell for the last argument of a command, which must not be taken for a flag.
func Operand(s string) string {
	if strings.HasPrefix(s, "-") {
		return "-- " + Shell(s)
	}
	return Shell(s)
}
