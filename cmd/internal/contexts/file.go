// Package contexts stores named pairs of server URL and account for the client commands, and has the
// commands that manage them.
package contexts

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/google/renameio/v2"

	"kvnet/cmd/internal/usage"
	"kvnet/internal/document"
	"kvnet/internal/spelling"
	"kvnet/internal/textfile"
)

// entry is one context.
type entry struct {
	Name string `json:"name"`
	// URL may list the servers of one cluster, separated by commas.
	URL      string `json:"url"`
	User     string `json:"user,omitempty"`
	Password string `json:"password,omitempty"`
}

// file is the content of the context file. No error about it quotes its text, any of which may be a
// password in the wrong place.
type file struct {
	Current  string  `json:"current-context,omitempty"`
	Contexts []entry `json:"contexts"`

	path string
	// exposed says that other accounts have access to the file.
	exposed bool
}

// load reads the context file. If there is none, it has no contexts.
func load() (*file, error) {
	f := &file{path: os.Getenv("KVNET_CONTEXT_FILE"), Contexts: []entry{}}
	named := f.path != ""
	if dir, err := os.UserConfigDir(); !named && err == nil {
		f.path = filepath.Join(dir, "kvnet", "contexts.yaml")
	}
	info, err := os.Stat(f.path)
	if errors.Is(err, fs.ErrNotExist) || err != nil && !named { // such as another account's home, after su
		return f, nil
	}
	text, err := textfile.Read(f.path)
	if err != nil {
		return nil, fmt.Errorf("read the context file: %w", err)
	}
	f.exposed = info != nil && info.Mode().Perm()&0o077 != 0
	if err := f.parse(text); err != nil {
		return nil, fmt.Errorf("context file %s: %w", f.path, err)
	}
	return f, nil
}

func (f *file) parse(text []byte) error {
	documents, err := document.Parse(text)
	if e, ok := errors.AsType[*document.Error](err); ok {
		return document.Errorf(e.Line, "not valid YAML in UTF-8; check indentation, quotes and repeated keys")
	} else if err != nil {
		return errors.New("not valid YAML")
	}
	if len(documents) == 0 {
		return nil
	}
	if len(documents) > 1 {
		return document.Errorf(documents[1].Line, "the file must have only one document")
	}
	if err := readFields(documents[0], map[string]*string{"current-context": &f.Current, "contexts": nil}); err != nil {
		return err
	}
	list := documents[0].Get("contexts")
	if list.Absent() {
		return nil
	}
	if list.Kind != document.List {
		return document.Errorf(list.Line, "contexts must be a list")
	}
	for _, n := range list.Items {
		var e entry
		if err := readFields(n, map[string]*string{"name": &e.Name, "url": &e.URL, "user": &e.User, "password": &e.Password}); err != nil {
			return err
		}
		if err := e.validate(); err != nil {
			return document.Errorf(n.Line, "%v", err)
		}
		if f.index(e.Name) >= 0 {
			return document.Errorf(n.Line, "context %q is defined twice", e.Name)
		}
		f.Contexts = append(f.Contexts, e)
	}
	return nil
}

// readFields stores the scalar fields of an object. The caller reads those whose target is nil.
func readFields(n *document.Node, targets map[string]*string) error {
	known := slices.Sorted(maps.Keys(targets))
	if n.Kind != document.Object {
		return document.Errorf(n.Line, "expected an object with the fields %s", strings.Join(known, ", "))
	}
	for _, field := range n.Fields {
		switch target, ok := targets[field.Name]; {
		case !ok:
			hint := cmp.Or(spelling.Hint(field.Name, slices.Values(known)), "; the fields are "+strings.Join(known, ", "))
			return document.Errorf(field.Line, "unknown field%s", hint)
		case target == nil || field.Value.Absent():
		case field.Value.Kind != document.Scalar:
			return document.Errorf(field.Line, "%s must be a single value; put it in quotes", field.Name)
		case field.Name == "password":
			*target = field.Value.Text
		default:
			*target = strings.TrimSpace(field.Value.Text)
		}
	}
	return nil
}

// A counted repetition of these classes would take 7 MB in every process.
var namePattern = regexp.MustCompile(`^[\pL\pN][\pL\pN._@/-]*$`)

func validName(name string) bool {
	return namePattern.MatchString(name) && utf8.RuneCountInString(name) <= 253
}

func (e entry) validate() error {
	if !validName(e.Name) {
		return errors.New("a context needs a name of letters, digits and . _ @ / -")
	}
	for _, text := range splitURLs(e.URL) {
		if u, err := url.Parse(text); err != nil || usage.CheckURL(text) != nil || u.User != nil || strings.ContainsAny(text, " ?#") {
			return fmt.Errorf("context %q: url must be http://HOST:PORT or https://HOST:PORT, without user or password", e.Name)
		}
	}
	if strings.ContainsFunc(e.User, func(r rune) bool { return r == ':' || unicode.IsControl(r) }) {
		return fmt.Errorf("context %q: user must not contain a colon or control characters", e.Name)
	}
	return nil
}

func splitURLs(list string) []string {
	urls := strings.Split(list, ",")
	for i := range urls {
		urls[i] = strings.TrimSpace(urls[i])
	}
	return urls
}

// has reports whether all the URLs of a list are the context's.
func (e entry) has(list string) bool {
	return !slices.ContainsFunc(splitURLs(list), func(u string) bool {
		return !slices.ContainsFunc(splitURLs(e.URL), func(own string) bool { return strings.TrimRight(own, "/") == strings.TrimRight(u, "/") })
	})
}

func (e entry) user() string { return cmp.Or(e.User, defaultUser) }

func (f *file) index(name string) int {
	return slices.IndexFunc(f.Contexts, func(e entry) bool { return e.Name == name })
}

func (f *file) names() (names []string) {
	for _, e := range f.Contexts {
		names = append(names, e.Name)
	}
	return names
}

func (f *file) find(name string) (entry, error) {
	if i := f.index(name); i >= 0 {
		return f.Contexts[i], nil
	}
	what := "context of that name"
	if validName(name) {
		what = fmt.Sprintf("context %q", name)
	}
	return entry{}, fmt.Errorf("%s has no %s; kvnet config get-contexts lists them", cmp.Or(f.path, "the context file"), what)
}

// save replaces the file atomically. Only its owner can read it.
func (f *file) save() error {
	if f.path == "" {
		return errors.New("there is no home directory for the context file; set KVNET_CONTEXT_FILE")
	}
	text, err := document.EncodeYAML(f)
	if err != nil {
		return err
	}
	path := f.path
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	if err := writePrivate(path, text); err != nil {
		return fmt.Errorf("write the context file: %w", err)
	}
	return nil
}

// writePrivate is renameio.WriteFile, which would keep the mode of an existing file.
func writePrivate(path string, text []byte) (err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	pending, err := renameio.NewPendingFile(path, renameio.WithTempDir(filepath.Dir(path)), renameio.WithStaticPermissions(0o600))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, pending.Cleanup()) }()
	if _, err := pending.Write(text); err != nil {
		return err
	}
	return pending.CloseAtomicallyReplace()
}
