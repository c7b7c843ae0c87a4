package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"kvnet/internal/document"
	"kvnet/internal/quote"
	"kvnet/internal/spelling"
	"kvnet/internal/textfile"
	"kvnet/model"
)

// Manifest holds the objects of some files. What others refer to comes first.
type Manifest struct {
	objects []object
	defined map[definition]object
	files   []string // the absolute paths of those that were read
	skipped []string // subdirectories
	// empty and unread are the files of directories that have no document, and those that have no manifest's name.
	empty, unread []string
}

// Warn prints a warning for each subdirectory that was not read.
func (m Manifest) Warn(to io.Writer) {
	for _, dir := range m.skipped {
		if slices.ContainsFunc(m.files, func(file string) bool { return filepath.Dir(file) == absolute(dir) }) {
			continue
		}
		fprintf(to, "Warning: subdirectory %s is not read; give it its own -f\n", printable(dir))
	}
}

type objectID struct {
	kind *Kind
	key  string
}

// String names the object in an error.
func (id objectID) String() string {
	return fmt.Sprintf("%s %q", id.kind.Singular, model.Shown(id.key))
}

// name is the object's name in results.
func (id objectID) name() string { return id.kind.Singular + "/" + printable(id.key) }

// definition is what no two objects of a manifest share. Floating IPs of different routers may have the same default
// id until the routers' tenants are known.
type definition struct {
	objectID
	router string
}

// object is an object of a file.
type object struct {
	objectID
	file     string
	node     *document.Node
	warnings []string
	// shortID is the default id of a floating IP whose file gives none, once its key is chosen.
	shortID string
}

// String names the object in an error as its file does, and not by an id that was chosen for it.
func (o object) String() string { return objectID{o.kind, cmp.Or(o.shortID, o.key)}.String() }

// invalid returns the error for a fault of the object that was found before any write.
func (o object) invalid(err error) error {
	return nothingChanged(inFile(o.file, locate(o.node, o.String(), err)))
}

var errNoObjects = errors.New("it has no objects")

// ReadManifest reads files, of which "-" is stdin. A directory stands for the .yaml, .yml and .json
// files in it. See Manifest.Read for kind.
func ReadManifest(files []string, stdin io.Reader, kind *Kind) (m Manifest, err error) {
	for _, name := range files {
		if err := m.readPath(name, stdin, kind); err != nil {
			return m, nothingChanged(fmt.Errorf("read %w", err))
		}
	}
	return m, nil
}

func nothingChanged(err error) error { return unchangedError{err} }

// unchangedError is an error before the first write.
type unchangedError struct{ cause error }

func (u unchangedError) Unwrap() error { return u.cause }

func (u unchangedError) Error() string {
	if e, ok := errors.AsType[*document.Error](u.cause); ok && e.Question != "" {
		return u.cause.Error() + " (nothing was changed)"
	}
	return u.cause.Error() + "; nothing was changed"
}

func (m *Manifest) readPath(path string, stdin io.Reader, kind *Kind) error {
	if path == "-" {
		return inFile("standard input", m.read("standard input", stdin, kind))
	}
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return m.readFile(path, kind)
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return inFile(path, err)
	}
	found := false
	for _, e := range entries {
		name := filepath.Join(path, e.Name())
		if info, err := os.Stat(name); err == nil && info.IsDir() && !isHidden(e.Name()) {
			m.skipped = append(m.skipped, name)
			continue
		}
		if !isManifest(e.Name()) {
			m.unread = append(m.unread, name)
			continue
		}
		switch err := m.readFile(name, kind); {
		case err == nil:
			found = true
		case errors.Is(err, errNoObjects):
			m.empty = append(m.empty, name)
		default:
			return err
		}
	}
	if !found {
		return inFile(path, errors.New("the directory has no .yaml, .yml or .json file with objects"))
	}
	return nil
}

func isHidden(name string) bool { return strings.HasPrefix(name, ".") }

// isManifest reports whether a file in a directory is read.
func isManifest(name string) bool {
	return !isHidden(name) && slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(name)))
}

// absolute joins a path, so that two spellings of it are equal.
func absolute(elements ...string) string {
	path := filepath.Join(elements...)
	resolved, _ := filepath.Abs(path)
	return cmp.Or(resolved, path)
}

func (m *Manifest) readFile(name string, kind *Kind) error {
	m.files = append(m.files, absolute(name))
	f, err := os.Open(name)
	if err != nil {
		return inFile(name, err)
	}
	defer f.Close()
	return inFile(name, m.read(name, f, kind))
}

// inFile puts the name of a file before an error.
func inFile(name string, err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", printable(model.Shown(name)), err)
}

// Read adds the objects in documents of YAML or JSON. A document is an object as REST takes it, a list
// of such, or lists by kind. kind is that of objects that name none; nil: their fields tell it.
func (m *Manifest) Read(r io.Reader, kind *Kind) error { return m.read("the manifest", r, kind) }

func (m *Manifest) read(file string, r io.Reader, kind *Kind) error {
	text, err := textfile.ReadAll(r)
	if err != nil {
		return err
	}
	documents, err := document.Parse(text)
	if err != nil {
		return err
	}
	// An empty list is what `get` prints for no objects. No text at all is what a failed command prints.
	if len(documents) == 0 {
		return errNoObjects
	}
	for _, d := range documents {
		if err := m.add(file, d, kind); err != nil {
			return err
		}
	}
	slices.SortStableFunc(m.objects, func(a, b object) int { return cmp.Compare(slices.Index(Kinds, a.kind), slices.Index(Kinds, b.kind)) })
	return nil
}

func (m *Manifest) add(file string, n *document.Node, kind *Kind) error {
	switch {
	case n.Kind == document.Scalar:
		return document.Errorf(n.Line, `%s is neither an object nor a list; a field is written as "name: value"`, n)
	case n.Kind == document.Object && holdsLists(n):
		return m.addLists(file, n)
	case n.Kind == document.Object:
		return m.addObject(file, n, kind)
	}
	for _, item := range n.Items {
		if err := m.add(file, item, kind); err != nil {
			return err
		}
	}
	return nil
}

// holdsLists reports whether an object is meant as lists by kind, even if it is not valid as that.
func holdsLists(n *document.Node) bool {
	onlyLists := len(n.Fields) > 0
	for _, f := range n.Fields {
		onlyLists = onlyLists && (f.Value.Kind == document.List || f.Value.Absent())
		hasObjects := f.Value.Kind == document.Object || len(f.Value.Items) > 0 && f.Value.Items[0].Kind == document.Object
		if hasObjects || len(n.Fields) == 1 {
			if k := kindNamed(f.Name); k != nil && k.Writable() {
				return n.Get("kind") == nil
			}
		}
	}
	return onlyLists
}

func (m *Manifest) addLists(file string, n *document.Node) error {
	for _, f := range n.Fields {
		if strings.HasPrefix(f.Name, "x-") { // a place for anchors
			continue
		}
		k, err := writableKind(f.Name, f.Line)
		if err != nil {
			return err
		}
		if f.Value.Kind != document.List && !f.Value.Absent() {
			return document.Errorf(f.Line, "%s needs %s, not %s", f.Name, aList, f.Value)
		}
		if err := m.add(file, f.Value, k); err != nil {
			return err
		}
	}
	return nil
}

func writableKind(word string, line int) (*Kind, error) {
	k := kindNamed(word)
	if k == nil {
		var known []string
		for _, k := range WritableKinds() {
			known = append(known, k.Plural)
		}
		err := &document.Error{Line: line, Message: fmt.Sprintf("there is no kind %q", model.Shown(word))}
		if err.Question = spelling.Hint(word, slices.Values(known)); err.Question == "" {
			err.Message += "; there are: " + strings.Join(known, ", ")
		}
		return nil, err
	}
	if !k.Writable() {
		return nil, document.Errorf(line, "%s are read-only", k.Plural)
	}
	return k, nil
}

// kindOf returns the kind of an object. given is that of its list or of the command, or nil.
func kindOf(n *document.Node, given *Kind) (*Kind, error) {
	switch name := n.Get("kind"); {
	case !n.Get("apiVersion").Absent():
		return nil, document.Errorf(n.Line, "it is a Kubernetes object: apply it with kubectl")
	case name != nil:
		return writableKind(name.Text, name.Line)
	case given != nil:
		return writableKind(given.Plural, n.Line)
	}
	for _, k := range slices.Backward(Kinds) {
		if k.Writable() && k.store.recognizes(n) {
			return k, nil
		}
	}
	// The fields that would tell may be the misspelt ones.
	var best *Kind
	most, tie := 1, false
	for _, k := range WritableKinds() {
		if count := k.store.knownFields(n); count >= most {
			best, most, tie = k, count, count == most
		}
	}
	if best == nil || tie {
		return nil, document.Errorf(n.Line, `its kind cannot be inferred from its fields; add one, such as "kind: router"`)
	}
	return best, nil
}

func (m *Manifest) addObject(file string, n *document.Node, kind *Kind) error {
	kind, err := kindOf(n, kind)
	if err != nil {
		return err
	}
	o := object{kind: kind, file: file, node: n}
	if o.key, o.warnings, err = kind.store.read(n); err != nil {
		return locate(n, kind.Singular, err)
	}
	d := definition{objectID: o.objectID}
	if router := n.Get("routerName"); o.hasDefaultID() && router != nil {
		d.router = router.Text
	}
	if first, twice := m.defined[d]; twice {
		return document.Errorf(n.Line, "%s is defined twice: the first is at line %d of %s", o, first.node.Line, printable(model.Shown(first.file)))
	}
	if m.defined == nil {
		m.defined = map[definition]object{}
	}
	m.objects = append(m.objects, o)
	m.defined[d] = o
	return nil
}

// maxMessage bounds the bytes of an error about one object.
const maxMessage = 2000

// locate gives an error about an object its line. An error of validation starts with the path of a field.
func locate(n *document.Node, subject string, err error) error {
	e, ok := errors.AsType[*document.Error](err)
	if !ok {
		e = &document.Error{Line: lineOf(n, err.Error()), Message: err.Error()}
	}
	message := quote.Message(e.Message)
	if len(message) > maxMessage {
		message = strings.ToValidUTF8(message[:maxMessage], "") + "…"
	}
	return &document.Error{Line: e.Line, Message: subject + ": " + strings.TrimSuffix(message, "."), Question: e.Question}
}

func lineOf(n *document.Node, message string) int {
	path, _, _ := strings.Cut(message, " ")
	return n.LineOf(strings.TrimSuffix(path, ":"))
}
