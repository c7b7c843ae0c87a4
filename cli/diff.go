package cli

import (
	"bytes"
	"context"
	"fmt"
	"net/http"

	"github.com/rogpeppe/go-internal/diff"

	"kvnet/northbound/client"
)

// Diff prints what Apply would change, as a unified diff of YAML, and reports whether that is anything.
func (s Session) Diff(ctx context.Context, m Manifest) (differs bool, err error) {
	s.Client.Consistent = true
	s.DryRun, s.IgnoreNotFound = DryRunServer, true
	changes, err := s.plan(ctx, m)
	if err != nil {
		return false, err
	}
	if err := s.try(ctx, changes); err != nil && !client.Refused(err, http.StatusForbidden) { // a viewer may compare, too
		return false, err
	}
	for _, c := range changes {
		if s.warn(c.object, c.serverWarnings()); c.result == unchanged {
			continue
		}
		differs = true
		if err := s.printDiff(c); err != nil {
			return differs, fmt.Errorf("compare %s: %w", c.objectID, err)
		}
	}
	return differs, nil
}

func (s Session) printDiff(c change) (err error) {
	var texts [2][]byte
	for i, o := range []any{c.before, c.after} {
		if o == nil {
			continue
		}
		if texts[i], err = YAML.encode(o); err != nil {
			return err
		}
	}
	// The library begins with a line "diff OLD NEW", which scripts do not expect.
	from, to := "live/"+c.name(), "file/"+c.name()
	_, err = s.Out.Write(bytes.TrimPrefix(diff.Diff(from, texts[0], to, texts[1]), fmt.Appendf(nil, "diff %s %s\n", from, to)))
	return err
}
