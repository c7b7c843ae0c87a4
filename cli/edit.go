package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	"kvnet/internal/document"
	"kvnet/internal/quote"
	"kvnet/internal/textfile"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// editMark starts the lines that Edit adds above the objects. Their number is fixed, so the line in an
// error is still right when the editor shows that error.
const (
	editMark   = "#> "
	editHeader = editMark + "Edit the objects below, then save and exit. An empty or unchanged file cancels the edit.\n" +
		editMark + "%s\n"
)

const edited = "edited"

// edit is one run of Edit.
type edit struct {
	Session
	kind *Kind
	file string
	// opened has the objects as they were when the editor started, by key.
	opened map[string]any
	// warnings are about the choice of objects.
	warnings []string
}

// Edit has the user change some objects in a temporary file, which editor opens, and applies the result. An
// invalid file is opened again with the error. Unless the edit is applied or cancelled, the file is kept.
func (s Session) Edit(ctx context.Context, k *Kind, names []string, editor func(file string) error) error {
	s.Client.Consistent = true
	s.Force = true // the user has opened the objects by name
	e := edit{Session: s, kind: k}
	body, err := e.open(ctx, names)
	if err != nil {
		return err
	}
	f, err := os.CreateTemp("", "kvnet-edit-*.yaml")
	if err != nil {
		return err
	}
	e.file = f.Name()
	if err = f.Close(); err == nil {
		err = e.run(ctx, body, editor)
	}
	if err != nil {
		return fmt.Errorf("%w\nYour copy is in %s", err, e.file)
	}
	return os.Remove(e.file)
}

// open fetches the objects, and returns them as YAML documents.
func (e *edit) open(ctx context.Context, names []string) (string, error) {
	rows, err := e.findEach(ctx, e.kind, names)
	if err != nil {
		return "", err
	}
	if len(rows) == 0 {
		return "", fmt.Errorf("there are no %s%s", e.kind.Plural, e.scope(e.kind))
	}
	if err := e.warnOfNamesakes(ctx, names); err != nil {
		return "", err
	}
	e.opened = map[string]any{}
	var documents []string
	for _, r := range rows {
		if e.opened[r.key] != nil {
			continue
		}
		text, err := YAML.encode(r.value)
		if err != nil {
			return "", err
		}
		e.opened[r.key], documents = r.value, append(documents, "kind: "+e.kind.Singular+"\n"+string(text))
	}
	return strings.Join(documents, "---\n"), nil
}

func (e *edit) warnOfNamesakes(ctx context.Context, names []string) error {
	all, err := e.rows(ctx, e.kind, names...)
	if err != nil {
		return err
	}
	e.warnings, err = e.namesakeWarnings(ctx, e.kind, all, names)
	for _, w := range e.warnings {
		e.notef("Warning: %s\n", w)
	}
	return err
}

func (e *edit) run(ctx context.Context, original string, editor func(file string) error) error {
	body, note := original, fmt.Sprintf("'kvnet explain %s' describes the fields.", e.kind.Singular)
	if len(e.warnings) > 0 { // the editor hides the terminal until it is too late
		note = "Warning: " + strings.Join(e.warnings, ". ")
	}
	var invalid error
	for {
		if err := os.WriteFile(e.file, fmt.Appendf(nil, editHeader+"%s", note, body), 0o600); err != nil {
			return err
		}
		if err := editor(e.file); err != nil {
			return nothingChanged(err)
		}
		saved, err := e.readBody()
		if err != nil {
			return nothingChanged(err)
		}
		var m Manifest
		err = m.read(e.file, strings.NewReader(fmt.Sprintf(editHeader, "")+saved), e.kind)
		switch {
		case saved == original || errors.Is(err, errNoObjects):
			e.notef("Edit cancelled, no changes made.\n")
			return nil
		case saved == body:
			return invalid
		case err != nil:
			invalid = nothingChanged(inFile(e.file, err))
		default:
			if invalid = e.apply(ctx, m); !correctable(invalid) {
				return invalid
			}
		}
		body, note = saved, "Error: "+quote.Message(strings.ReplaceAll(invalid.Error(), e.file+": ", ""))
	}
}

// correctable reports whether err is about the content of the file, and nothing was written.
func correctable(err error) bool {
	_, inFile := errors.AsType[*document.Error](err)
	_, refused := errors.AsType[refusedChange](err)
	return inFile || refused && !client.Refused(err, http.StatusUnauthorized) && !client.Refused(err, http.StatusPreconditionFailed)
}

// readBody returns the saved file without the header.
func (e *edit) readBody() (string, error) {
	text, err := textfile.Read(e.file)
	body := string(text)
	for strings.HasPrefix(body, editMark) {
		_, body, _ = strings.Cut(body, "\n")
	}
	return body, err
}

// apply writes the edited objects, unless somebody else has changed one since it was opened.
func (e *edit) apply(ctx context.Context, m Manifest) error {
	m, err := e.withIDs(ctx, m)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(m.objects, func(o object) bool { return o.kind != e.kind || e.opened[o.key] == nil }); i >= 0 {
		o := m.objects[i]
		return nothingChanged(document.Errorf(o.node.Line, "%s was not opened: edit cannot rename or create objects, use kvnet apply", o))
	}
	etags := map[string]string{}
	for _, o := range m.objects {
		stored, etag, err := e.kind.store.getWithETag(ctx, e.Client, o.key)
		if err != nil {
			return nothingChanged(fmt.Errorf("get %s: %w", o, err))
		}
		if stored == nil || !e.kind.store.sameSpec(e.opened[o.key], stored) {
			return nothingChanged(fmt.Errorf("%s was modified or deleted while you were editing it", o))
		}
		etags[o.key] = etag
	}
	changes, err := e.plan(ctx, m)
	if err != nil {
		return err
	}
	for i, c := range changes {
		switch c.result {
		case created:
			return nothingChanged(fmt.Errorf("%s was deleted while you were editing it", c.object))
		case configured:
			changes[i].result = edited
			changes[i].request = func() (api.WriteRequest, error) {
				r, err := c.request()
				r.IfMatch = etags[c.key]
				return r, err
			}
		}
	}
	return e.carryOut(ctx, changes, "Edited")
}
