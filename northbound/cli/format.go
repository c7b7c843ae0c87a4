package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"gopkg.in/yaml.v3"
)

// Format says how results are printed.
type Format string

// The formats.
const (
	Table Format = "table"
	Wide  Format = "wide"
	JSON  Format = "json"
	YAML  Format = "yaml"
	Name  Format = "name"
)

func (f Format) structured() bool { return f == JSON || f == YAML }

// encode returns v as YAML if that is the format, else as JSON.
func (f Format) encode(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil || f != YAML {
		return b.Bytes(), err
	}
	var tree yaml.Node // it keeps the order of the fields
	if err := yaml.Unmarshal(b.Bytes(), &tree); err != nil {
		return nil, err
	}
	unstyle(&tree)
	return encodeYAML(&tree)
}

func encodeYAML(tree *yaml.Node) ([]byte, error) {
	var b bytes.Buffer
	e := yaml.NewEncoder(&b)
	e.SetIndent(2)
	err := errors.Join(e.Encode(tree), e.Close())
	return b.Bytes(), err
}

func unstyle(n *yaml.Node) {
	n.Style = 0
	for _, child := range n.Content {
		unstyle(child)
	}
}

// printValue prints v in a structured format.
func (s Session) printValue(v any) error {
	text, err := s.Format.encode(v)
	if err != nil {
		return fmt.Errorf("write %s: %w", s.Format, err)
	}
	return s.print(string(text))
}

func (s Session) print(text string) error {
	if _, err := fmt.Fprint(s.Out, text); err != nil {
		return fmt.Errorf("print: %w", err)
	}
	return nil
}

// printable quotes a text that could control a terminal. Names may hold any character.
func printable(text string) string {
	if strings.ContainsFunc(text, unicode.IsControl) {
		return strconv.Quote(text)
	}
	return text
}

const none = "<none>"

// table aligns columns. It keeps their widths, so that later lines stand below earlier ones.
type table struct {
	indent string
	widths []int
}

func (t *table) format(lines [][]string) string {
	for _, cells := range lines {
		for i, c := range cells {
			if i == len(t.widths) {
				t.widths = append(t.widths, 0)
			}
			t.widths[i] = max(t.widths[i], utf8.RuneCountInString(printable(c)))
		}
	}
	var b strings.Builder
	for _, cells := range lines {
		line := t.indent
		for i, c := range cells {
			line += fmt.Sprintf("%-*s", t.widths[i]+3, printable(c))
		}
		b.WriteString(strings.TrimRight(line, " ") + "\n")
	}
	return b.String()
}

// lines returns the heading and the cells of some rows.
func (k *Kind) lines(f Format, rows []row) [][]string {
	heading := slices.DeleteFunc(slices.Clone(k.columns), func(c string) bool { return c == "" })
	if i := slices.Index(k.columns, ""); i >= 0 && f != Wide {
		heading = heading[:i]
	}
	lines := [][]string{heading}
	for _, r := range rows {
		cells := make([]string, len(heading))
		for i := range cells {
			cells[i] = cmp.Or(r.cells[i], none)
		}
		lines = append(lines, cells)
	}
	return lines
}

// page is a text with sections.
type page struct{ strings.Builder }

func (p *page) line(format string, args ...any) {
	p.WriteString(printable(fmt.Sprintf(format, args...)) + "\n")
}

// section adds a table below a title, unless it has no lines.
func (p *page) section(title string, lines [][]string) {
	if len(lines) > 0 {
		p.WriteString("\n" + title + ":\n" + (&table{indent: "  "}).format(lines))
	}
}

// sentences adds a section with one column.
func (p *page) sentences(title string, list []string) {
	p.section(title, slices.Collect(slices.Chunk(list, 1)))
}
