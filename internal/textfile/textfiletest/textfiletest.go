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
	wide := func(order binary.ByteOrder, units any) string {
		b, err := binary.Append(nil, order, units)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	dir, files := t.TempDir(), map[string]string{}
	for form, content := range map[string]string{
		"plain":                text,
		"UTF-8 with BOM":       mark + text,
		"CRLF":                 windows,
		"CR":                   strings.ReplaceAll(text, "\n", "\r"),
		"Ctrl-Z":               windows + "\x1a",
		"UTF-16LE":             wide(binary.LittleEndian, utf16.Encode([]rune(mark+windows))),
		"UTF-16BE":             wide(binary.BigEndian, utf16.Encode([]rune(mark+text))),
		"UTF-16LE without BOM": wide(binary.LittleEndian, utf16.Encode([]rune(text))),
		"UTF-32LE":             wide(binary.LittleEndian, []rune(mark+text)),
		"UTF-32BE":             wide(binary.BigEndian, []rune(mark+text)),
	} {
		files[form] = filepath.Join(dir, form)
		if err := os.WriteFile(files[form], []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return files
}
