package document

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// separators may stand between JSON values: white space, and YAML's "---".
const separators = " \t\r\n-"

type jsonParser struct {
	text    []byte
	decoder *json.Decoder
	start   int // the offset in text at which decoder began
	offset  int // the end of the last token
	line    int // of offset
	values  int
	keys    bool // a quoted key was read
	// afterLiteral says that the last token was a number, a boolean or null.
	afterLiteral bool
}

func parseJSON(text []byte) (documents []*Node, err error) {
	p := &jsonParser{text: text, line: 1}
	for {
		for {
			rest := bytes.TrimLeft(text[p.offset:], " \t\r\n")
			p.advance(len(text) - len(rest))
			if len(rest) == 0 {
				return documents, nil
			}
			if !bytes.HasPrefix(rest, []byte("---")) {
				break
			}
			p.offset += len("---")
		}
		if c := text[p.offset]; c != '{' && c != '[' {
			return nil, &syntaxError{error: Errorf(p.line, "invalid JSON: an object or a list must start here")}
		}
		p.start, p.decoder = p.offset, json.NewDecoder(bytes.NewReader(text[p.offset:]))
		p.decoder.UseNumber()
		n, err := p.value(0)
		if err != nil {
			return nil, err
		}
		documents = append(documents, n)
	}
}

func (p *jsonParser) advance(offset int) {
	p.line += bytes.Count(p.text[p.offset:offset], []byte("\n"))
	p.offset = offset
}

func (p *jsonParser) token() (json.Token, error) {
	t, err := p.decoder.Token()
	from := p.offset
	p.advance(p.start + int(p.decoder.InputOffset()))
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("it ends too early")
	}
	if err != nil {
		err = Errorf(p.line, "invalid JSON: %v", err)
		if p.afterLiteral && bytes.HasPrefix(bytes.TrimSpace(p.text[p.offset:]), []byte(`"`)) {
			return nil, err // a missing comma: YAML would read the next field as part of this value
		}
		return nil, &syntaxError{err, p.keys}
	}
	s, isText := t.(string)
	_, isBracket := t.(json.Delim)
	p.afterLiteral = !isText && !isBracket
	if strings.ContainsRune(s, utf8.RuneError) {
		raw := bytes.ToLower(p.text[from:p.offset])
		if strings.Count(s, "\uFFFD") > bytes.Count(raw, []byte("\uFFFD"))+bytes.Count(raw, []byte(`\ufffd`)) {
			return nil, Errorf(p.line, "a string has half of a surrogate pair, which is not a character")
		}
	}
	return t, nil
}

func (p *jsonParser) value(depth int) (*Node, error) {
	t, err := p.token()
	if err != nil {
		return nil, err
	}
	if p.values++; p.values > MaxValues {
		return nil, tooManyValues(p.line)
	}
	n := &Node{Kind: Scalar, Line: p.line}
	switch t := t.(type) {
	case nil:
		n.Kind = Null
	case string:
		n.Text = t
	case json.Delim:
		if depth == MaxDepth {
			return nil, tooDeep(p.line)
		}
		if t == '[' {
			err = p.list(n, depth+1)
		} else {
			err = p.object(n, depth+1)
		}
		if err == nil {
			_, err = p.token() // the closing bracket
		}
	default:
		n.Text = fmt.Sprint(t)
	}
	return n, err
}

func (p *jsonParser) list(n *Node, depth int) error {
	n.Kind = List
	for p.decoder.More() {
		item, err := p.value(depth)
		if err != nil {
			return err
		}
		n.Items = append(n.Items, item)
	}
	return nil
}

func (p *jsonParser) object(n *Node, depth int) error {
	n.Kind = Object
	seen := fieldLines{}
	for p.decoder.More() {
		key, err := p.token()
		if err != nil {
			return err
		}
		p.keys = true
		f := Field{Name: fmt.Sprint(key), Line: p.line}
		if err := seen.add(f.Name, f.Line); err != nil {
			return err
		}
		if f.Value, err = p.value(depth); err != nil {
			return err
		}
		n.Fields = append(n.Fields, f)
	}
	return nil
}
