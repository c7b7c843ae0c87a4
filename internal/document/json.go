package document

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"io"
	"slices"
)

// separators may stand between JSON values: white space, and YAML's "---".
const separators = " \t\r\n-"

type jsonParser struct {
	text    []byte
	decoder *jsontext.Decoder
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
		// fieldLines refuses a duplicate, and names the lines of both.
		p.start, p.decoder = p.offset, jsontext.NewDecoder(bytes.NewReader(text[p.offset:]), jsontext.AllowDuplicateNames(true))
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

// token returns the next token, which is valid until the decoder is used again.
func (p *jsonParser) token() (jsontext.Token, error) {
	t, err := p.decoder.ReadToken()
	if err != nil {
		return t, p.explain(err)
	}
	p.advance(p.start + int(p.decoder.InputOffset()))
	p.afterLiteral = slices.Contains([]jsontext.Kind{jsontext.KindNumber, jsontext.KindTrue, jsontext.KindFalse, jsontext.KindNull}, t.Kind())
	return t, nil
}

// explain gives an error of the decoder its line.
func (p *jsonParser) explain(err error) error {
	line := p.line
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("it ends too early")
	} else if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		line, err = lineAt(p.text, p.start+int(syntax.ByteOffset)), syntax.Err
	}
	err = Errorf(line, "invalid JSON: %v", err)
	if p.afterLiteral && bytes.HasPrefix(bytes.TrimSpace(p.text[p.offset:]), []byte(`"`)) {
		return err // a missing comma: YAML would read the next field as part of this value
	}
	return &syntaxError{err, p.keys}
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
	switch kind := t.Kind(); kind {
	case jsontext.KindNull:
		n.Kind = Null
	case jsontext.KindBeginArray, jsontext.KindBeginObject:
		if depth == MaxDepth {
			return nil, tooDeep(p.line)
		}
		if kind == jsontext.KindBeginArray {
			err = p.list(n, depth+1)
		} else {
			err = p.object(n, depth+1)
		}
		if err == nil {
			_, err = p.token() // the closing bracket
		}
	default:
		n.Text = t.String()
	}
	return n, err
}

func (p *jsonParser) list(n *Node, depth int) error {
	n.Kind = List
	for p.decoder.PeekKind() != jsontext.KindEndArray {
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
	for p.decoder.PeekKind() != jsontext.KindEndObject {
		key, err := p.token()
		if err != nil {
			return err
		}
		p.keys = true
		f := Field{Name: key.String(), Line: p.line}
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
