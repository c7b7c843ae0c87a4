package document_test

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"
	yaml11 "sigs.k8s.io/yaml"

	"kvnet/internal/document"
	"kvnet/internal/textfile"
)

// compact writes a tree on one line.
func compact(nodes ...*document.Node) string {
	var parts []string
	for _, n := range nodes {
		switch n.Kind {
		case document.List:
			parts = append(parts, "["+compact(n.Items...)+"]")
		case document.Object:
			var fields []string
			for _, f := range n.Fields {
				fields = append(fields, f.Name+"="+compact(f.Value))
			}
			parts = append(parts, "{"+strings.Join(fields, " ")+"}")
		default:
			parts = append(parts, n.String())
		}
	}
	return strings.Join(parts, " ")
}

var accepted = map[string]string{
	"a: True\nb: 0123\nc: 1.10\nd: 2026-01-01\ne: 52:54:00": `{a="True" b="0123" c="1.10" d="2026-01-01" e="52:54:00"}`,
	"a:\nb: null\nc: ~\nd: ''\ne: 'null'":                   `{a=nothing b=null c=null d="" e="null"}`,
	`{"a":"10.0.0.0\/24","b":"\ud83d\ude00","c":1.50}`:      `{a="10.0.0.0/24" b="😀" c="1.50"}`,
	"{\n\t\"a\"\n\t: \"\u0092\"\n}":                         `{a="\u0092"}`,
	`{"a":1}{"a":2} [null]`:                                 `{a="1"} {a="2"} [null]`,
	"---\n{\"a\":\"\\/\"}\n---\n{\"a\":2}\n---\n":           `{a="/"} {a="2"}`,
	"{\"a\": 1, b: [2,],} # flow style":                     `{a="1" b=["2"]}`,
	"{\"a\": 1}\n---\nb: 2":                                 `{a="1"} {b="2"}`,
	"%YAML 1.2\n---\na: 1\n...\n---\n# nothing\n":           `{a="1"}`,
	"- &p {a: 1, b: 2}\n- {b: 3, <<: *p}\n- {<<: [*p]}":     `[{a="1" b="2"} {b="3" a="1"} {a="1" b="2"}]`,
	"a: !!str null\nb: !!binary aGk=":                       `{a="null" b="hi"}`,
	"a: [::/0, ::1]\nb: {c: ::/0}":                          `{a=["::/0" "::1"] b={c="::/0"}}`,
	"# only a comment":                                      ``,
}

func TestValuesKeepTheirText(t *testing.T) {
	t.Parallel()
	for text, want := range accepted {
		if got, err := document.Parse([]byte(text)); err != nil || compact(got...) != want {
			t.Errorf("%q: %s, %v; want %s", text, compact(got...), err, want)
		}
	}
}

var refused = map[string]string{
	"a:\n\tb: 1":                   "line 2: the indentation has a tab",
	"a:\n  b: 1\n\tc: 2":           "line 3: the indentation has a tab",
	"a:\n  - b: 1\n\u00a0 - c: 2":  `line 3: "\u00a0 - c" starts or ends with a no-break space`,
	"a: 1\nb: 2\na: 3":             `line 3: "a" is already defined at line 1`,
	"{\"a\":1,\n\"a\":2}":          `line 2: "a" is already defined at line 1`,
	"a: 1\nb: Zo\xeb":              "line 2: byte 0xeb is not UTF-8",
	"a: 1\nb: \x1b[0m":             "line 2: YAML does not allow the control character U+001B",
	"a: 1\nb: *web":                "line 2: *web is an alias without an anchor",
	"a: &x [*x]":                   "line 1: the alias *x is inside its own anchor",
	"a: !Ref b":                    `line 1: the tag "!Ref" is not supported`,
	"a: 1\nb: {{ name }}":          "line 2: a field's name must be a string; is a {{ template }} left unfilled?",
	"a: 1\nb: c: d":                "line 2: invalid YAML: mapping values are not allowed",
	"a: 1\nb: [1, 2\nc: 3":         "line 2: invalid YAML: did not find expected ',' or ']'",
	"{\"a\":1,\n\"b\":2\n\"c\":3}": "line 3: invalid JSON",
	"{\"a\":[1,\n2":                "line 2: invalid JSON: it ends too early",
	`{"a":"\ud800"}`:               "line 1: invalid JSON: invalid surrogate pair",
	"```yaml\na: 1\n```":           "line 1: the line is a Markdown code fence",
	"a:\u00a01\nb: 2":              "line 1: the line has a no-break space",
	"{\n // why\n \"a\": 1\n}":     "line 2: JSON has no comments",
	"// exported\n{\n \"nodes\": [\n  {\"hostname\": \"w\"}]}": "line 1: JSON has no comments",
	"a: 1\nb: && true":                   "line 2: a string that starts with & needs quotes",
	"a: &x 1\n---\nb: *x":                "line 3: the anchor of *x is in an earlier document, and an anchor ends with its document",
	"a: 1\nb: 2001:db8::\nc: 2":          `line 2: a value that ends in a colon needs quotes: write "2001:db8::"`,
	"a: {b: 1,\n  c: fd00::, d: fd01::}": `line 2: a value that ends in a colon needs quotes: write "fd00::"`,
	"a: b: c\nd: 'e: fd00:: f'":          "line 1: invalid YAML: mapping values are not allowed",
	"a: 1\n!b c: 2":                      `line 2: the tag "!b" is not supported`,
	"<<: 1":                              "line 1: << needs an object",
}

func TestAnErrorNamesLineAndCause(t *testing.T) {
	t.Parallel()
	for text, want := range refused {
		if got, err := document.Parse([]byte(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: %s, %v; want %s", text, compact(got...), err, want)
		}
	}
}

func TestLimits(t *testing.T) {
	t.Parallel()
	laughs, chain := "a0: &a0 [x,x,x,x,x,x,x,x,x,x]\n", "a0: &a0 []\n"
	for i := range 70 {
		laughs += fmt.Sprintf("a%d: &a%[1]d [%s]\n", i+1, strings.Repeat(fmt.Sprintf("*a%d,", i), 10))
		chain += fmt.Sprintf("a%d: &a%[1]d [*a%d]\n", i+1, i)
	}
	for name, c := range map[string]struct{ text, want string }{
		"objects without ---":   {strings.Repeat("vmName: a\nnetworkId: b\n", 1000), "line 3: \"vmName\" is already defined"},
		"a long text by alias":  {"- &a " + strings.Repeat("x", 1<<20) + strings.Repeat("\n- *a", 2000), "aliases expanded"},
		"a long key by alias":   {"- ? &a " + strings.Repeat("x", 1<<20) + strings.Repeat("\n- *a : 1", 2000), "aliases expanded"},
		"aliases of aliases":    {laughs, "aliases expanded"},
		"nesting by aliases":    {chain, "nesting"},
		"nested JSON":           {strings.Repeat("[", 100_000), "nesting"},
		"nested YAML":           {strings.Repeat("- ", 100) + "a", "nesting"},
		"too many fields":       {"{" + strings.Repeat("a,", 20_000) + "}", "limit of 10000 fields"},
		"too many values":       {"a: [" + strings.Repeat("a,", document.MaxValues) + "]", "limit of 1000000 values"},
		"a long unknown anchor": {"a: *" + strings.Repeat("x", 1<<16), "without an anchor"},
	} {
		if _, err := document.Parse([]byte(c.text)); err == nil || !strings.Contains(err.Error(), c.want) || len(err.Error()) > 1024 {
			t.Errorf("%s: %.300v", name, err)
		}
	}
}

func TestNumbersAreWholeAndDecimal(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int64{"1450": 1450, "06640": 6640, "+5": 5, "-1": -1, "1450.0": 1450, "1e3": 1000, "  7\t": 7} {
		if got, ok := document.Int(text); !ok || got != want {
			t.Errorf("%q: %d, %t", text, got, ok)
		}
	}
	for _, text := range []string{"1.450", "9.000", "1,450", "1_000", "0x10", "true", "", "1e99", "NaN", "1:30"} {
		if got, ok := document.Int(text); ok {
			t.Errorf("%q is %d", text, got)
		}
	}
}

// PyYAML retypes these, although the Go libraries do not.
func TestYAMLQuotesWhatYAML11WouldRetype(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"52:54:00:12:34:56", "1:30.5", "no", "Off", "=", "<<", "0b1", "1_000", "2026-01-01", "1e3", ""} {
		if got, err := document.EncodeYAML(text); err != nil || string(got) != `"`+text+"\"\n" {
			t.Errorf("%s, %v", got, err)
		}
	}
	for _, text := range []string{"10.0.0.1", "10.0.0.0/24", "FA:16:3E:00:00:01", "web tier"} {
		if got, err := document.EncodeYAML(text); err != nil || string(got) != text+"\n" {
			t.Errorf("%s, %v", got, err)
		}
	}
}

func TestYAMLKeepsALongTextOnOneLine(t *testing.T) {
	t.Parallel()
	text := strings.Repeat("many words ", 30) + "end"
	want := "notes:\n  - " + text + "\n"
	if got, err := document.EncodeYAML(map[string][]string{"notes": {text}}); err != nil || string(got) != want {
		t.Errorf("%s, %v; want %s", got, err, want)
	}
}

func TestAnyTextReadsBack(t *testing.T) {
	t.Parallel()
	pieces := rapid.SampledFrom([]string{" ", "\n", "\r", "\t", "\u0085", "\u0092", "\u00a0", "\u2028", "\uFEFF", "\uFFFD", "\uFFFF", "\x7f", "\x1a", "#", ":", "-", "---",
		"...", "'", `"`, `\`, "0", "1", ".", "e", "_", "~", "null", "on", "<<", "!", "&", "*", "|", ">", "%", "@", "[", "{", ",", "?", "😀"})
	rapid.Check(t, func(t *rapid.T) {
		var texts []string
		for _, parts := range rapid.SliceOfN(rapid.SliceOfN(rapid.OneOf(pieces, pieces, rapid.String()), 0, 4), 20, 20).Draw(t, "texts") {
			texts = append(texts, strings.ReplaceAll(strings.Join(parts, ""), "\x00", ""))
		}
		for _, encode := range []func(any) ([]byte, error){document.EncodeJSON, document.EncodeYAML} {
			out, err := encode(texts)
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			documents, err := parse(string(out))
			if err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			for _, item := range documents[0].Items {
				if item.Kind == document.Scalar {
					got = append(got, item.Text)
				}
			}
			if !reflect.DeepEqual(got, texts) {
				t.Fatalf("read %q from\n%s", got, out)
			}
		}
		out, _ := document.EncodeYAML(texts)
		var others []any
		if err := yaml11.Unmarshal(out, &others); err != nil || fmt.Sprintf("%q", others) != fmt.Sprintf("%q", texts) {
			t.Fatalf("Kubernetes' parser reads %q, %v from\n%s", others, err, out)
		}
	})
}

func parse(content string) ([]*document.Node, error) {
	text, err := textfile.ReadAll(strings.NewReader(content))
	if err != nil {
		return nil, &document.Error{Line: 1, Message: err.Error()}
	}
	return document.Parse(text)
}

func FuzzParse(f *testing.F) {
	for _, table := range []map[string]string{accepted, refused} {
		for text := range table {
			f.Add(text)
		}
	}
	f.Add("\xff\xfea\x00:\x00")
	f.Fuzz(func(t *testing.T, content string) {
		_, err := parse(content)
		if e, ok := errors.AsType[*document.Error](err); err != nil && (!ok || e.Line < 1 || len(e.Message) > 2048) {
			t.Fatalf("%#v", err)
		}
	})
}
