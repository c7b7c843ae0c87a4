// Package textfiletest writes a text in the forms that every reader of files must accept.
package textfiletest

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

// Files writes text once in each encoding and style of line break, and returns the paths by form.
func Files(t testing.TB, text string) map[string]string {
	t.Helper()
	const mark = "\uFEFF"
	windows := strings.ReplaceAll(text, "\n", "\r\n")
	wide := func(order binary.ByteOrder, content string) string {
		b, err := binary.Append(nil, order, utf16.Encode([]rune(content)))
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	dir, files := t.TempDir(), map[string]string{}
	for form, content := range map[string]string{
		"plain":          text,
		"UTF-8 with BOM": mark + text,
		"CRLF":           windows,
		"CR":             strings.ReplaceAll(text, "\n", "\r"),
		"UTF-16LE":       wide(binary.LittleEndian, mark+windows),
		"UTF-16BE":       wide(binary.BigEndian, mark+text),
	} {
		files[form] = filepath.Join(dir, form)
		if err := os.WriteFile(files[form], []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return files
}
