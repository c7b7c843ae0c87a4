package cli

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"time"
)

// SupportBundle writes a compressed tar archive with what a maintainer would ask for. It is made of
// answers of REST, which hold no secrets. What a cluster in trouble can't tell is named in errors.txt.
func (s Session) SupportBundle(ctx context.Context, w io.Writer) error {
	if _, err := s.rows(ctx, members); err != nil {
		return err // the server or the account is wrong
	}
	z := gzip.NewWriter(w)
	b := &bundle{Session: s, archive: tar.NewWriter(z)}
	for _, k := range Kinds {
		if k != flows {
			rows, err := s.rows(ctx, k)
			b.addJSON(k.Plural+".json", map[string]any{k.wrapper: values(rows)}, err)
		}
	}
	b.addFlows(ctx)
	kubernetes, err := s.Client.Kubernetes(ctx)
	b.addJSON("kubernetes.json", kubernetes, err)
	checkup, err := s.checkup(ctx, true, false)
	b.add("check.txt", findingsText(checkup), err)
	b.addServers(ctx)
	if b.missing.Len() > 0 {
		b.add("errors.txt", b.missing.String(), nil)
	}
	return errors.Join(b.failure, b.archive.Close(), z.Close())
}

// SaveSupportBundle writes the archive of SupportBundle to a new file, or to s.Out if file is "-".
func (s Session) SaveSupportBundle(ctx context.Context, file string) error {
	if file == "-" {
		return s.SupportBundle(ctx, s.Out)
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("write the support bundle: %w", err)
	}
	if err := errors.Join(s.SupportBundle(ctx, f), f.Close()); err != nil {
		return fmt.Errorf("write the support bundle: %w", errors.Join(err, os.Remove(file)))
	}
	return s.printf("Wrote %s. It contains names and addresses, but no secrets.\n", file)
}

type bundle struct {
	Session
	archive *tar.Writer
	missing page
	failure error // of the archive
}

// addFlows adds a file for each page of rules: flows.json, flows-002.json and so on.
func (b *bundle) addFlows(ctx context.Context) {
	name, number := "flows.json", 1
	for page, err := range b.Client.FlowPages(ctx, "", "") {
		page.Continue = ""
		if b.addJSON(name, page, err); b.failure != nil {
			return
		}
		number++
		name = fmt.Sprintf("flows-%03d.json", number)
	}
}

// addServers adds the server that is asked, and the leader if that is another one.
func (b *bundle) addServers(ctx context.Context) {
	added := ""
	for _, ofLeader := range []bool{false, true} {
		server, err := b.Client.Internals(ctx, ofLeader)
		if err != nil {
			b.add("servers", "", err)
		}
		if err != nil || server.Name == added {
			return
		}
		var settings page
		settings.line("# version %s", server.Version)
		for _, d := range server.Settings {
			settings.line("%s: %s", d.Name, d.Value)
		}
		added = server.Name
		dir := "server-" + url.PathEscape(added)
		b.add(dir+"/settings.txt", settings.String(), nil)
		b.add(dir+"/log.txt", server.Log, nil)
		b.add(dir+"/metrics.txt", server.Metrics, nil)
		b.add(dir+"/goroutines.txt", server.Goroutines, nil)
	}
}

func (b *bundle) addJSON(name string, v any, err error) {
	content, encodeErr := JSON.encode(v)
	b.add(name, string(content), errors.Join(err, encodeErr))
}

// add adds a file, unless err says why its content is not known.
func (b *bundle) add(name, content string, err error) {
	if err != nil {
		b.missing.line("%s: %v", name, err)
		b.notef("Warning: the bundle lacks %s: %v\n", name, err)
		return
	}
	if b.failure == nil {
		b.failure = b.archive.WriteHeader(&tar.Header{Name: "kvnet-support/" + name, Mode: 0o600, Size: int64(len(content)), ModTime: time.Now().Truncate(time.Second)})
	}
	if b.failure == nil {
		_, b.failure = io.WriteString(b.archive, content)
	}
}
