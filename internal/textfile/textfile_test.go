package textfile_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvnet/internal/textfile"
	"kvnet/internal/textfile/textfiletest"
)

func TestEveryEncodingGivesTheSameText(t *testing.T) {
	t.Parallel()
	const text = "name: Zoë 😀 \uFFFD\nnext: 1\n"
	for form, file := range textfiletest.Files(t, text) {
		if got, err := textfile.Read(file); err != nil || string(got) != text {
			t.Errorf("%s: %q, %v", form, got, err)
		}
	}
	for form, file := range textfiletest.Files(t, " pass wörd \n") {
		if got, err := textfile.ReadSecret(file); err != nil || got != " pass wörd " {
			t.Errorf("%s: secret %q, %v", form, got, err)
		}
		if got, err := textfile.ReadToken(file); err != nil || got != "pass wörd" {
			t.Errorf("%s: token %q, %v", form, got, err)
		}
	}
	if got, err := textfile.ReadAll(strings.NewReader("\uFEFFa\n\uFEFFb\n")); err != nil || string(got) != "a\nb\n" {
		t.Errorf("concatenated files: %q, %v", got, err)
	}
}

func TestWhatIsNoTextIsRefused(t *testing.T) {
	t.Parallel()
	for content, want := range map[string]string{
		"QFI\xfb\x00\x00\x00\x03":  "not a text file",
		strings.Repeat("\x00", 64): "not a text file",
		"a: 1\n\xff\xfeb\x00":      "mixes encodings",
		"\xff\xfea\x00b":           "not valid UTF-16LE",
		"\xff\xfe\x00\xd8a\x00":    "not valid UTF-16LE",
	} {
		if got, err := textfile.ReadAll(strings.NewReader(content)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %q, %v; want %q", content, got, err, want)
		}
	}
}

// endless is a stream that counts what was read of it.
type endless int

func (e *endless) Read(p []byte) (int, error) {
	*e += endless(len(p))
	return len(p), nil
}

func TestADiskImageIsRefusedWithoutReadingIt(t *testing.T) {
	t.Parallel()
	image := filepath.Join(t.TempDir(), "disk.img")
	if err := os.WriteFile(image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(image, 4<<30); err != nil { // sparse
		t.Fatal(err)
	}
	if _, err := textfile.Read(image); err == nil || !strings.Contains(err.Error(), "disk.img: it has 4294967296 bytes") {
		t.Errorf("file: %v", err)
	}
	var stream endless
	if _, err := textfile.ReadAll(&stream); err == nil || stream > textfile.MaxSize+1 {
		t.Errorf("stream: %v after %d bytes", err, stream)
	}
}
