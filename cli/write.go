package cli

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"kvnet/model"
	"kvnet/northbound/client"
)

// DryRun says how far apply and delete go. With either kind of dry run they write nothing.
type DryRun string

// The values of DryRun. The zero value writes.
const (
	// DryRunClient checks files without a server.
	DryRunClient DryRun = "client"
	// DryRunServer also compares them with the server's objects.
	DryRunServer DryRun = "server"
)

// carryOut has the server try some changes, and then writes and reports them one by one.
func (s Session) carryOut(ctx context.Context, changes []change, verb string) error {
	if err := s.try(ctx, changes); err != nil {
		return err
	}
	progress := s.startProgress(verb)
	defer progress.clear()
	written := false
	for i := range changes {
		c := &changes[i]
		warnings := c.expected
		if c.request != nil && s.DryRun == "" {
			var err error
			warnings, err = s.write(ctx, c)
			c.failure = err
			refusal, refused := errors.AsType[*client.Refusal](err)
			switch {
			case s.ignores(c, err):
				continue
			case refused && !written && refusal.Status == http.StatusForbidden:
				return s.untried(err)
			case refused && !written && refusal.Status < http.StatusInternalServerError:
				return s.refused(ctx, c, refusal)
			case err != nil:
				return s.explain(ctx, c, err)
			}
			written = true
		}
		if c.kind == firewallPolicies {
			warnings = withoutPlannedPorts(warnings, changes[i:])
		}
		warnings = withoutDeletedPolicy(c.withFinalPeerings(warnings), c.deletedToo)
		progress.clear()
		if err := s.report(c.object, c.result, warnings); err != nil {
			return err
		}
		c.done = true
		progress.show(i+1, len(changes))
	}
	return nil
}

func (s Session) write(ctx context.Context, c *change) (warnings []string, err error) {
	if err := s.fetchFixedIP(ctx, c); err != nil {
		return nil, err
	}
	r, err := c.request()
	if err != nil {
		return nil, err
	}
	return s.Client.Send(ctx, r)
}

// warn prints the warnings about an object's file, and then the other ones of the server.
func (s Session) warn(o object, ofServer []string) {
	for _, w := range o.warnings {
		s.notef("Warning: %s: %s (line %d of %s)\n", o.name(), printable(w), lineOf(o.node, w), printable(model.Shown(o.file)))
	}
	for _, w := range ofServer {
		if !slices.Contains(o.warnings, w) {
			s.notef("Warning: %s: %s\n", o.name(), printable(w))
		}
	}
}

func (s Session) report(o object, result string, warnings []string) error {
	s.warn(o, warnings)
	switch {
	case s.Format == Name:
		return s.print(o.name() + "\n")
	case s.Format.structured():
		return s.printDocument(struct {
			DryRun DryRun `json:"dryRun,omitempty"`
			Key    string `json:"key"`
			Kind   string `json:"kind"`
			Result string `json:"result"`
		}{s.DryRun, o.key, o.kind.Singular, result})
	case s.DryRun != "":
		result += " (dry run)"
	}
	return s.print(o.name() + " " + result + "\n")
}
