package document_test

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/internal/document"
)

func TestATextThatStartsWithAnIndicatorIsToldToUseQuotes(t *testing.T) {
	t.Parallel()
	// The lines before it are valid, and look like the mistake.
	const before = "a: &x 1\nb: *x\nc: |\n  d: *\ne: 'f: @'\n"
	anywhere := []string{"*", "*.example.net", "*web.example", "&", "&&", "@home", "`id`", "%20", ">=5", "|a", "!{a}"}
	for form, texts := range map[string][]string{
		"k: %s":                append(anywhere, "-", "- a", "?", ":", ",", ",a", "]", "}", "[::1]:8181", "[a] b", "{a}b"),
		"k:\n  - %s # why":     append(anywhere, ",", "]", "[::1]:8181"),
		"k:\n  - l: %s":        append(anywhere, "-", "[::1]:8181"),
		"k: [%s]":              anywhere,
		"k: [a, %[1]s, %[1]s]": anywhere,
		"k: {l: %s}":           anywhere,
	} {
		for _, text := range texts {
			mistake := fmt.Sprintf(form, text)
			// The mistake is repeated, and the first is reported.
			file := before + mistake + "\nz" + mistake + "\n"
			want := fmt.Sprintf("line %d: a string that starts with %c needs quotes", 6+strings.Count(form, "\n"), text[0])
			if _, err := document.Parse([]byte(file)); err == nil || !strings.HasPrefix(err.Error(), want) {
				t.Errorf("%q: %v; want %s", mistake, err, want)
			}
		}
	}
}

func TestOtherMistakesAreNotBlamedOnAnIndicator(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"a: 1\ncidr:10.0.0.0/24\nb: 2": `line 2: YAML needs a space after the colon of "cidr:"`,
		"a: 1\ncidr:10.0.0.0/24\n":     `line 2: YAML needs a space`,
		"a:\n- name:app\n  b: 2":       `line 2: YAML needs a space`,
		"a: write, @me: now":           "line 1: invalid YAML: mapping values are not allowed",
		"a: |\n  b: *\nc: 1\n- d":      "invalid YAML: did not find expected key",
		"a: [1, 2\nb: 'c: *'":          "invalid YAML: did not find expected ',' or ']'",
		"a: 1\nb: \"big\" one":         `line 2: text follows the closing "`,
		"a: 1\nb: 'tis\nc: 2\nd: 3\n":  "line 2: invalid YAML: found unexpected end of stream: a quote is not closed",
	} {
		if _, err := document.Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v; want %s", text, err, want)
		}
	}
}
