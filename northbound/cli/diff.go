package cli

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/pmezard/go-difflib/difflib"

	"kvnet/northbound/client"
)

// Diff prints what Apply would change, as a unified diff of YAML, and reports whether that is anything.
func (s Session) Diff(ctx context.Context, m Manifest) (differs bool, err error) {
	s.DryRun = DryRunServer
	changes, err := s.plan(ctx, m)
	if err != nil {
		return false, err
	}
	if err := s.try(ctx, changes); err != nil && !client.Refused(err, http.StatusForbidden) { // a viewer may compare, too
		return false, err
	}
	for _, c := range changes {
		if s.warn(c.object, c.expected); c.result == unchanged {
			continue
		}
		differs = true
		d := difflib.UnifiedDiff{FromFile: "live/" + c.name(), ToFile: "file/" + c.name(), Context: 3}
		if d.A, err = yamlLines(c.before); err == nil {
			d.B, err = yamlLines(c.after)
		}
		if err == nil {
			err = difflib.WriteUnifiedDiff(s.Out, d)
		}
		if err != nil {
			return differs, fmt.Errorf("compare %s: %w", c.objectID, err)
		}
	}
	return differs, nil
}

func yamlLines(o any) ([]string, error) {
	if o == nil {
		return nil, nil
	}
	text, err := YAML.encode(o)
	return slices.Collect(strings.Lines(string(text))), err
}
