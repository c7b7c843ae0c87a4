package document_test

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kvnet/internal/document"
)

func TestALoneTagIsRefusedWhereverItStandsAndAQuotedOneIsText(t *testing.T) {
	t.Parallel()
	// These shift the lines and columns, or look like the mistake.
	before := rapid.SampledFrom([]string{
		"x", "Zoë 😀", "a ! b", `"! a"`, "'!'", "!!str a", "&a b", "&a !!str b", "[]", "{}", "\"a\u0085b\"", "\"a\u2028 b\"", "\"a\u2029b\"",
		"a # ! b\n ", "\ta\r\n ", "a\r ", "{!!str k: v}", "&a '! b'",
	})
	forms := rapid.SampledFrom([]string{
		"[%s, %s]", "{a: [%s], b: %s}", "a: [%s]\nb: %s", "- [%s]\n- %s\n", "a: [%s]\nb:\n  - c: %s # why", "a: [%s]\n---\nb: %s",
		"%%YAML 1.2\n---\na: [%s]\nb:\nc: %s", "a: [%s]\n%s: b", "a: [%s]\nb: &n %s", "a: [%s]\nb: &n # why\n  %s", "\ufeff[%s, %s]",
	})
	rapid.Check(t, func(t *rapid.T) {
		form, first := forms.Draw(t, "form"), before.Draw(t, "before")
		value := rapid.SampledFrom([]string{"! 10.0.0.0/8", "!\t80", "! '80'", "! [a]", "! "}).Draw(t, "value")
		text := fmt.Sprintf(form, first, value)
		if got, err := document.Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), `the tag "!" is not supported`) {
			t.Fatalf("%q: %s, %v", text, compact(got...), err)
		}
		text = fmt.Sprintf(form, first, `"! 80"`)
		if got, err := document.Parse([]byte(text)); err != nil || !strings.Contains(compact(got...), "! 80") {
			t.Fatalf("%q: %s, %v", text, compact(got...), err)
		}
	})
}
