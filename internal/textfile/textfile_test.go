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
	for name, content := range map[string]string{
		"a disk image":             "QFI\xfb\x00\x00\x00\x03",
		"UTF-16 without a mark":    "a\x00:\x00",
		"UTF-32":                   "\xff\xfe\x00\x00a\x00\x00\x00",
		"UTF-16 appended to UTF-8": "a: 1\n\xff\xfeb\x00",
	} {
		if got, err := textfile.ReadAll(strings.NewReader(content)); err == nil || !strings.Contains(err.Error(), "save it as UTF-8") {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestUTF16ThatIsCutInsideACharacterIsRefused(t *testing.T) {
	t.Parallel()
	for _, whole := range []string{"\xff\xfea\x00\x3d\xd8\x00\xde", "\xfe\xff\x00a\xd8\x3d\xde\x00"} { // a😀
		for length, want := range map[int]string{3: "", 4: "a", 5: "", 6: "", 7: "", 8: "a😀"} {
			got, err := textfile.ReadAll(strings.NewReader(whole[:length]))
			if string(got) != want || (err != nil) != (want == "") {
				t.Errorf("%q: %q, %v", whole[:length], got, err)
			}
		}
	}
}

func TestLatin1IsNotReplacedSilently(t *testing.T) {
	t.Parallel()
	const text = "name: Zo\xeb\n"
	if got, err := textfile.ReadAll(strings.NewReader(text)); err != nil || string(got) != text {
		t.Errorf("%q, %v", got, err)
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
