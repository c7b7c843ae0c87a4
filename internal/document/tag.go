package document

import (
	"bytes"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"kvnet/internal/quote"
)

func unsupportedTag(line int, tag string) error {
	return Errorf(line, "the tag %q is not supported: quote a string that starts with !", quote.Short(tag))
}

// localTag matches the start of a node that has a tag other than YAML's own, which start with two marks. An anchor may come first.
var localTag = regexp.MustCompile(`\A(?:&\S+(?:[\s\x{85}\x{2028}\x{2029}]|#.*)+)?(![^!\s,\[\]{}]*)(?:[^!\w-]|\z)`)

// tagFinder refuses the tags other than YAML's own. The parser drops a lone "!", so "! 10.0.0.0/8", which users of iptables
// write for "all but", would mean its opposite. But the node's position is still that of its tag.
type tagFinder struct {
	rest         []byte
	line, column int // of rest, as the parser counts them
}

func newTagFinder(text []byte) *tagFinder {
	return &tagFinder{bytes.TrimPrefix(text, []byte("\ufeff")), 1, 1}
}

// check examines all nodes of a tree. The trees of a text must come in their order.
func (f *tagFinder) check(y *yaml.Node) error {
	if tag := y.ShortTag(); y.Kind != yaml.AliasNode && !strings.HasPrefix(tag, "!!") {
		return unsupportedTag(y.Line, tag)
	}
	f.seek(y.Line, y.Column)
	if y.Style&yaml.TaggedStyle == 0 && (bytes.HasPrefix(f.rest, []byte("!")) || y.Anchor != "") {
		if m := localTag.FindSubmatch(f.rest); m != nil {
			return unsupportedTag(y.Line, string(m[1]))
		}
	}
	for _, child := range y.Content {
		if err := f.check(child); err != nil {
			return err
		}
	}
	return nil
}

func (f *tagFinder) seek(line, column int) {
	for len(f.rest) > 0 && (f.line < line || f.line == line && f.column < column) {
		r, size := utf8.DecodeRune(f.rest)
		f.rest = f.rest[size:]
		f.column++
		if r == '\n' || r == '\u0085' || r == '\u2028' || r == '\u2029' || r == '\r' && !bytes.HasPrefix(f.rest, []byte("\n")) {
			f.line, f.column = f.line+1, 1
		}
	}
}
