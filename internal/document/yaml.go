package document

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"kvnet/internal/quote"
)

// maxFields bounds a mapping, in which each comma may stand for both a key and a value.
const maxFields = 10_000

// version matches the directive of YAML 1.2, which the parser refuses although it reads such files.
var version = regexp.MustCompile(`\A((?:#.*\n|\n)*%YAML[ \t]+1\.)2`)

func newDecoder(text []byte) *yaml.Decoder {
	var in io.Reader = bytes.NewReader(text)
	if m := version.FindSubmatch(text); m != nil {
		in = io.MultiReader(bytes.NewReader(m[1]), strings.NewReader("1"), bytes.NewReader(text[len(m[0]):]))
	}
	return yaml.NewDecoder(in)
}

func parseYAML(text []byte) (documents []*Node, err error) {
	if err := scan(text); err != nil {
		return nil, err
	}
	c, tags := converter{anchors: map[*yaml.Node]anchor{}}, newTagFinder(text)
	for d := newDecoder(text); ; {
		var tree yaml.Node
		if err := d.Decode(&tree); errors.Is(err, io.EOF) {
			return documents, nil
		} else if err != nil {
			return nil, &syntaxError{error: c.explain(text, failureOf(err))}
		}
		if err := tags.check(tree.Content[0]); err != nil {
			return nil, err
		}
		n, err := c.convert(tree.Content[0], 0)
		if err != nil {
			return nil, err
		}
		if !n.Absent() {
			documents = append(documents, n)
		}
	}
}

// scan refuses characters that YAML forbids, for which the parser names no line. It also counts the
// indicators that can start a value or a comment, because the parser builds a whole tree without a limit.
func scan(text []byte) error {
	line, values := 1, 0
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRune(text[i:])
		i += size
		switch r {
		case '\n':
			line++
		case '\t', '\r', '\u0085':
		case ',', '[', '{', '#', '?':
			values++
		case ':', '-':
			if i == len(text) || text[i] <= ' ' || text[i] >= utf8.RuneSelf {
				values++
			}
		default:
			if unicode.IsControl(r) || r == 0xfffe || r == 0xffff {
				return &syntaxError{error: Errorf(line, "YAML does not allow the control character %U: remove it, or escape it in double quotes", r)}
			}
		}
		if values > MaxValues {
			return tooManyValues(line)
		}
	}
	return nil
}

var (
	// structural matches the messages whose line is that of the enclosing value.
	structural = regexp.MustCompile(`^did not find expected (key|node content|'-' indicator|',' or|<document start>)`)
	undefined  = regexp.MustCompile(`^unknown anchor '(.*)' referenced`)
)

// failure is an error of the parser. Its line is where the token or value starts that could not be read.
type failure struct {
	line    int
	message string
}

func failureOf(err error) failure {
	if e, ok := errors.AsType[*yaml.LoadError](err); ok {
		return failure{cmp.Or(e.ContextMark.Line, e.Mark.Line), e.Message}
	}
	return failure{message: err.Error()}
}

// explain adds the likely cause to an error of the parser.
func (c *converter) explain(text []byte, cause failure) error {
	line, message := cause.line, quote.Short(cause.message)
	if name := undefined.FindStringSubmatch(cause.message); name != nil {
		if !anchorName.MatchString(name[1]) {
			return needsQuotes(line, '*')
		}
		for y := range c.anchors { // those of the earlier documents
			if y.Anchor == name[1] {
				return Errorf(line, "the anchor of *%s is in an earlier document, and an anchor ends with its document: repeat it after the ---, or join the documents", quote.Short(name[1]))
			}
		}
		return Errorf(line, "*%s is an alias without an anchor: quote a string that starts with *", quote.Short(name[1]))
	}
	if structural.MatchString(message) {
		message += " in the value that starts here: check its indentation, brackets and quotes"
	}
	line = min(max(line, 1), lineAt(text, len(bytes.TrimRight(text, "\n"))))
	at := 0
	for l := range bytes.Lines(text) {
		// The parser may notice a mistake one line later, and a comment before the first value later still.
		if at++; at < line-1 && (at > 1 || !isComment(l)) {
			continue
		}
		indent := l[:len(l)-len(bytes.TrimLeft(l, " \t\u00a0-"))]
		switch {
		case bytes.ContainsRune(indent, '\u00a0') || at <= line && bytes.Contains(l, []byte(":\u00a0")):
			return Errorf(at, "the line has a no-break space: use plain spaces")
		case at == line && bytes.HasPrefix(l, []byte("```")):
			return Errorf(at, "the line is a Markdown code fence: remove it")
		case at <= line && isComment(l[len(indent):]):
			return noComments(at)
		case bytes.ContainsRune(indent, '\t') && (at == line && strings.Contains(message, "any token") || at >= line && strings.Contains(message, "a tab")):
			return Errorf(at, "the indentation has a tab: YAML needs spaces")
		}
	}
	if err := unquoted(text, line-1, cause); err != nil {
		return err
	}
	if err := finalColon(text, line, cause); err != nil {
		return err
	}
	if err := missingSpace(text, line, cause); err != nil {
		return err
	}
	switch {
	case strings.Contains(message, "mapping values are not allowed"):
		message += `: check the indentation, and quote a string that contains ": "`
	case strings.Contains(message, "found unexpected end of stream"):
		message += ": a quote is not closed"
	}
	return Errorf(line, "invalid YAML: %s", message)
}

// isComment reports whether a text starts like a comment of JavaScript.
func isComment(text []byte) bool {
	return bytes.HasPrefix(text, []byte("//")) || bytes.HasPrefix(text, []byte("/*"))
}

func noComments(line int) error {
	return Errorf(line, "JSON has no comments, and those of YAML start with #")
}

// size is the extent of a value with its aliases expanded.
type size struct{ values, text int }

type anchor struct {
	node *Node // nil while the anchor's own value is converted
	size size
}

// converter turns the parser's trees into Nodes, and enforces the limits.
type converter struct {
	total   size
	anchors map[*yaml.Node]anchor
}

func (c *converter) count(line int, s size) error {
	c.total.values += s.values
	c.total.text += s.text
	switch {
	case c.total.values > MaxValues:
		return Errorf(line, "with its aliases expanded, the file exceeds the limit of %d values", MaxValues)
	case c.total.text > MaxText:
		return Errorf(line, "with its aliases expanded, the file exceeds the limit of %d bytes", MaxText)
	}
	return nil
}

func (c *converter) convert(y *yaml.Node, depth int) (*Node, error) {
	if y.Kind == yaml.AliasNode {
		a, ok := c.anchors[y.Alias]
		switch {
		case !ok: // the anchor is on a key
			return c.convert(y.Alias, depth)
		case a.node == nil:
			return nil, Errorf(y.Line, "the alias *%s is inside its own anchor", quote.Short(y.Value))
		}
		if err := c.count(y.Line, a.size); err != nil {
			return nil, err
		}
		if depth+height(a.node) > MaxDepth {
			return nil, tooDeep(y.Line)
		}
		return a.node, nil
	}
	if y.Anchor == "" {
		return c.value(y, depth)
	}
	if !anchorName.MatchString(y.Anchor) {
		return nil, needsQuotes(y.Line, '&')
	}
	before := c.total
	c.anchors[y] = anchor{}
	n, err := c.value(y, depth)
	c.anchors[y] = anchor{n, size{c.total.values - before.values, c.total.text - before.text}}
	return n, err
}

// height returns how many lists and objects are nested in n, itself included.
func height(n *Node) (h int) {
	if n.Kind != List && n.Kind != Object {
		return 0
	}
	for _, item := range n.Items {
		h = max(h, height(item))
	}
	for _, f := range n.Fields {
		h = max(h, height(f.Value))
	}
	return h + 1
}

func (c *converter) value(y *yaml.Node, depth int) (*Node, error) {
	if err := c.count(y.Line, size{1, len(y.Value)}); err != nil {
		return nil, err
	}
	if err := checkEdges(y); err != nil {
		return nil, err
	}
	n, tag := &Node{Line: y.Line}, y.ShortTag()
	switch {
	case y.Kind != yaml.ScalarNode && depth == MaxDepth:
		return nil, tooDeep(y.Line)
	case y.Kind == yaml.MappingNode:
		n.Kind = Object
		return n, c.fields(n, y, depth+1)
	case y.Kind == yaml.SequenceNode:
		n.Kind, n.Items = List, make([]*Node, len(y.Content))
		for i, item := range y.Content {
			var err error
			if n.Items[i], err = c.convert(item, depth+1); err != nil {
				return nil, err
			}
		}
	case tag == "!!binary":
		n.Kind = Scalar
		if y.Decode(&n.Text) != nil || !utf8.ValidString(n.Text) {
			return nil, Errorf(y.Line, "the !!binary value is not base64 of UTF-8 text")
		}
	case tag != "!!null":
		n.Kind, n.Text = Scalar, y.Value
	case y.Value != "":
		n.Kind = Null
	}
	return n, nil
}

// checkEdges refuses an unquoted text that starts or ends with an invisible character, as text that was
// pasted from a web page does. YAML does not take those for white space.
func checkEdges(y *yaml.Node) error {
	if y.Style == 0 && strings.Trim(y.Value, "\u00a0\u200b\u202f\ufeff") != y.Value {
		return Errorf(y.Line, "%+q starts or ends with a no-break space or an invisible character: use plain spaces, or quote it", quote.Short(y.Value))
	}
	return nil
}

// fields converts the members of a mapping. Its own win over those that "<<" merges into it.
func (c *converter) fields(n *Node, y *yaml.Node, depth int) error {
	if len(y.Content) > 2*maxFields {
		return Errorf(y.Line, "the object exceeds the limit of %d fields", maxFields)
	}
	seen := fieldLines{}
	var merged []*Node
	for pair := range slices.Chunk(y.Content, 2) {
		key, line := pair[0], pair[0].Line
		if key.Kind == yaml.AliasNode {
			key = key.Alias
		}
		if key.Kind != yaml.ScalarNode {
			return &Error{Line: line, Message: "a field's name must be a string", Question: "; is a {{ template }} left unfilled?"}
		}
		if y.Style == yaml.FlowStyle && key.Style == 0 && isComment([]byte(key.Value)) {
			return noComments(line)
		}
		if err := cmp.Or(checkEdges(key), seen.add(key.Value, line), c.count(line, size{text: len(key.Value)})); err != nil {
			return err
		}
		value, err := c.convert(pair[1], depth)
		switch {
		case err != nil:
			return err
		case key.Tag != "!!merge":
			n.Fields = append(n.Fields, Field{key.Value, line, value})
		case value.Kind == List:
			merged = value.Items
		default:
			merged = []*Node{value}
		}
	}
	for _, m := range merged {
		if m.Kind != Object {
			return Errorf(m.Line, "<< needs an object or a list of objects, not %s", m)
		}
		for _, f := range m.Fields {
			if _, ok := seen[f.Name]; !ok {
				seen[f.Name], n.Fields = f.Line, append(n.Fields, f)
			}
		}
	}
	return nil
}
