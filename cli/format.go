package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"kvnet/internal/document"
	"kvnet/internal/quote"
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
	// JSONPath prints what Session.Template selects.
	JSONPath Format = "jsonpath"
)

// Template prints parts of the JSON form of a value.
type Template interface {
	Execute(w io.Writer, v any) error
}

func (f Format) structured() bool { return f == JSON || f == YAML || f == JSONPath }

// encode returns v as YAML if that is the format, else as JSON.
func (f Format) encode(v any) ([]byte, error) {
	if f == YAML {
		return document.EncodeYAML(v)
	}
	return document.EncodeJSON(v)
}

// printValue prints v in a structured format.
func (s Session) printValue(v any) error {
	if s.Format == JSONPath {
		return s.Template.Execute(s.Out, v)
	}
	text, err := s.Format.encode(v)
	if err != nil {
		return fmt.Errorf("write %s: %w", s.Format, err)
	}
	return s.print(string(text))
}

// print writes lines whose names are escaped already: a page, a table or an encoded value.
func (s Session) print(text string) error {
	if _, err := fmt.Fprint(s.Out, text); err != nil {
		return fmt.Errorf("print: %w", err)
	}
	return nil
}

// printf prints a result, and notef a warning or a hint. Both escape control characters in their arguments.
func (s Session) printf(format string, args ...any) error {
	return s.print(quote.Sprintf(format, args...))
}

func (s Session) notef(format string, args ...any) { fprintf(s.Err, format, args...) }

// fprintf is fmt.Fprintf with escaped arguments, for a buffer or standard error.
func fprintf(w io.Writer, format string, args ...any) {
	_, _ = io.WriteString(w, quote.Sprintf(format, args...))
}

// printable quotes a text that could control a terminal. Names may hold any character.
func printable(text string) string { return quote.Text(text) }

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
	tagged := f == Wide && k.Writable()
	if tagged {
		heading = append(heading, k.store.taggedHeadings()...)
	}
	lines := [][]string{heading}
	for _, r := range rows {
		if tagged {
			_, more := taggedColumns(r.value)
			r.cells = slices.Concat(r.cells, more)
		}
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
		p.WriteString("\n" + quote.Message(title) + ":\n" + (&table{indent: "  "}).format(lines))
	}
}

// sentences adds a section with one column.
func (p *page) sentences(title string, list []string) {
	p.section(title, slices.Collect(slices.Chunk(list, 1)))
}
