// Package textfile reads text files as editors and shells write them. Manifests, settings, accounts
// and keys are all read through it. Its errors never contain a file's content.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Size limits in bytes.
const (
	// MaxSize limits files that have no smaller limit.
	MaxSize = 64 << 20
	// MaxSecretSize limits files that hold one key, token or password.
	MaxSecretSize = 4 << 10
)

// Read returns the text of a file, without a byte order mark and with "\n" as its line break. UTF-16
// with such a mark is converted to UTF-8. Its errors name the file.
func Read(name string) ([]byte, error) { return read(name, MaxSize) }

// ReadSecret returns the only line of a small file, without its line break.
func ReadSecret(name string) (string, error) {
	text, err := read(name, MaxSecretSize)
	if err != nil {
		return "", err
	}
	return oneLine(name, strings.Trim(string(text), "\n"))
}

// ReadToken is ReadSecret for a key or token, of which surrounding white space is no part.
func ReadToken(name string) (string, error) {
	text, err := read(name, MaxSecretSize)
	if err != nil {
		return "", err
	}
	return oneLine(name, strings.TrimSpace(string(text)))
}

func oneLine(name, text string) (string, error) {
	switch {
	case text == "":
		return "", fmt.Errorf("%s: it is empty and must contain one line", name)
	case strings.Contains(text, "\n"):
		return "", fmt.Errorf("%s: it has more than one line", name)
	}
	return text, nil
}

func read(name string, limit int64) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := readAll(f, limit)
	if _, named := errors.AsType[*os.PathError](err); err != nil && !named {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, err
}

// ReadAll is Read for a stream.
func ReadAll(r io.Reader) ([]byte, error) { return readAll(r, MaxSize) }

func readAll(r io.Reader, limit int64) ([]byte, error) {
	if f, ok := r.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() && info.Size() > limit {
			return nil, fmt.Errorf("it has %d bytes, and is larger than %d bytes, the limit", info.Size(), limit)
		}
	}
	raw, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(raw)) > limit {
		return nil, fmt.Errorf("it is larger than %d bytes, the limit", limit)
	}
	return decode(raw)
}

const byteOrderMark = "\uFEFF"

func decode(raw []byte) ([]byte, error) {
	// A decoder of UTF-8 in place of Nop would silently replace the letters of a Latin-1 file.
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), raw)
	if err != nil {
		return nil, err
	}
	if !isWholeUTF16(raw, text) {
		return nil, errors.New("its UTF-16 has half of a character, so it was cut off or damaged")
	}
	if bytes.IndexByte(text, 0) >= 0 {
		return nil, errors.New("it has NUL bytes; if it is a text file, save it as UTF-8")
	}
	// Files that were concatenated have a byte order mark at the start of each.
	for _, old := range []string{"\r\n", "\r", "\n" + byteOrderMark} {
		if bytes.Contains(text, []byte(old)) {
			text = bytes.ReplaceAll(text, []byte(old), []byte("\n"))
		}
	}
	return text, nil
}

// isWholeUTF16 is false for a UTF-16 file of which the decoder has replaced a part by U+FFFD. It reports no error for that.
func isWholeUTF16(raw, decoded []byte) bool {
	for mark, order := range map[string]unicode.Endianness{"\xff\xfe": unicode.LittleEndian, "\xfe\xff": unicode.BigEndian} {
		if units, ok := bytes.CutPrefix(raw, []byte(mark)); ok {
			again, err := unicode.UTF16(order, unicode.IgnoreBOM).NewEncoder().Bytes(decoded)
			return err == nil && bytes.Equal(again, units)
		}
	}
	return true
}
