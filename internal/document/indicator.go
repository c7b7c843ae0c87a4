package document

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v4"

	"kvnet/internal/quote"
)

// indicator matches the start of a value that YAML takes for syntax, though it was probably meant as text.
// The group that matches starts with the character.
var indicator = regexp.MustCompile(`(?:^|[-:][ \t]|[\[{,])[ \t]*(` +
	`[*&](?:[\s,\]}]|$)` + // an alias or anchor without a name
	`|[|>][-+1-9]*[ \t]*[^-+1-9\s#]` + // not the header of a block
	"|[@`%!])" +
	`|(?:^[ \t]*-|:)[ \t]+([,\]}]` +
	`|(?:\[[^\]]*\]+|\{[^}]*\}+|"[^"]*"|'[^']*')[ \t]*[^\s#,\]}])` + // text follows, as in [::1]:80
	`|:[ \t]+([-?:](?:\s|$))`)

// maxSuspects bounds how many lines unquoted tries, because each costs two runs of the parser.
const maxSuspects = 4

// unquoted returns an error if the parser failed with cause because a text, at line from or later, starts with an indicator.
// The parser's own message names neither the character nor, often, its line. So a suspect is confirmed by experiment:
// the file fails in the same way if it ends with that line, but not with a letter in place of the character.
func unquoted(text []byte, from int, cause failure) error {
	at, end, suspects := 0, 0, 0
	for line := range bytes.Lines(text) {
		at, end = at+1, end+len(line)
		if at < from {
			continue
		}
		m := indicator.FindSubmatchIndex(line)
		if m == nil {
			continue
		}
		start := end - len(line) + max(m[2], m[4], m[6])
		character := text[start : start+1]
		letters := slices.Concat(text[:start], bytes.ReplaceAll(text[start:end], character, []byte("x")))
		if failsWith(text[:end], cause) && !failsWith(letters, cause) {
			if character[0] == '"' || character[0] == '\'' {
				return Errorf(at, "text follows the closing %s: put quotes around the whole value", character)
			}
			return needsQuotes(at, character[0])
		}
		if suspects++; suspects == maxSuspects {
			break
		}
	}
	return nil
}

func needsQuotes(line int, first byte) error {
	return Errorf(line, "a string that starts with %c needs quotes, because YAML takes that character for syntax", first)
}

// anchorName matches the names that anchors commonly have. YAML allows nearly any, so a text such as "&& true" would lose its first word.
var anchorName = regexp.MustCompile(`^[\w-]+$`)

// tightKey matches a line whose key has no space after its colon. The group ends with the colon.
var tightKey = regexp.MustCompile(`^[ -]*([A-Za-z][\w.-]*:)\S`)

// missingSpace returns an error if the parser failed with cause because of such a key, in a line or in the one before it.
func missingSpace(text []byte, line int, cause failure) error {
	at, start := 0, 0
	for l := range bytes.Lines(text) {
		if at++; at == line || at == line-1 {
			m := tightKey.FindSubmatchIndex(l)
			if m != nil && !failsWith(slices.Concat(text[:start+m[3]], []byte(" "), text[start+m[3]:]), cause) {
				return Errorf(at, "YAML needs a space after the colon of %q", quote.Short(string(l[m[2]:m[3]])))
			}
		}
		start += len(l)
	}
	return nil
}

// openAddress matches a value that ends in a colon, as an IPv6 address may. The group is the value.
var openAddress = regexp.MustCompile(`:[ \t]+([[:xdigit:]:]*::)(?:[\s,\]}]|$)`)

// finalColon returns an error if the parser failed with cause because of such a value, at line from or later.
func finalColon(text []byte, from int, cause failure) error {
	at, start := 0, 0
	for line := range bytes.Lines(text) {
		if at++; at >= from && openAddress.Match(line) {
			if !failsWith(slices.Concat(text[:start], bytes.ReplaceAll(text[start:], []byte("::"), []byte("::0"))), cause) {
				return Errorf(at, "%s", endsInColon(string(openAddress.FindSubmatch(line)[1])))
			}
			break
		}
		start += len(line)
	}
	return nil
}

func endsInColon(text string) string {
	return fmt.Sprintf("a value that ends in a colon needs quotes: write %q", quote.Short(text))
}

// WhyNoScalar explains an object that YAML has made of a list item such as 2001:db8::, which ends in a colon. It is empty for
// other nodes.
func (n *Node) WhyNoScalar() string {
	if len(n.Fields) != 1 || n.Fields[0].Value.Kind != Blank {
		return ""
	}
	return endsInColon(n.Fields[0].Name + ":")
}

func failsWith(text []byte, cause failure) bool {
	for d := newDecoder(text); ; {
		if err := d.Decode(&yaml.Node{}); err != nil {
			return !errors.Is(err, io.EOF) && failureOf(err) == cause
		}
	}
}
