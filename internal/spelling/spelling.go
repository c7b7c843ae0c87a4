// Package spelling suggests the name that a misspelt one was meant to be, and spells plurals.
package spelling

import (
	"fmt"
	"iter"
	"strings"
	"unicode"
)

// maxLength bounds the work for one name.
const maxLength = 64

// Hint returns "; did you mean NAME?" with the known name that is closest to word, or "" if none is close.
func Hint(word string, known iter.Seq[string]) string {
	if len(word) > maxLength {
		return ""
	}
	word = fold(word)
	best, least := "", min(len(word)/3, 2)+1
	for name := range known {
		if d := distance(word, fold(name)); d < least || d == least && name < best {
			best, least = name, d
		}
	}
	if best == "" {
		return ""
	}
	return "; did you mean " + best + "?"
}

// fold removes case and everything but letters and digits.
func fold(s string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsLetter(r) && !unicode.IsDigit(r) {
			return -1
		}
		return unicode.ToLower(r)
	}, s)
}

// distance counts the insertions, deletions, substitutions and transpositions that turn a into b.
func distance(a, b string) int {
	older, old, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		older, old, row = old, row, older
		row[0] = i + 1
		for j := range len(b) {
			row[j+1] = min(old[j], old[j+1], row[j]) + 1
			if a[i] == b[j] {
				row[j+1] = old[j]
			} else if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], older[j-1]+1)
			}
		}
	}
	return row[len(b)]
}

// Count returns a number with its noun, such as "1 port" or "2 ports".
func Count[N int | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
