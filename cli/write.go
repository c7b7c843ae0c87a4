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

// carryOut has the server try some changes, and then writes and reports them step by step.
func (s Session) carryOut(ctx context.Context, changes []change, verb string) error {
	joinFamilyMoves(changes)
	if err := s.try(ctx, changes); err != nil {
		return err
	}
	progress := s.startProgress(verb)
	defer progress.clear()
	written, finished := false, 0
	for _, step := range stepsOf(changes) {
		finished += len(step)
		if step.writes() && s.DryRun == "" {
			if err := s.write(ctx, step); s.ignores(step, err) {
				continue
			} else if err != nil {
				return s.writeFailed(ctx, step, err, written)
			}
			written = true
		}
		progress.clear()
		for _, c := range step {
			warnings := withoutEffectsOn(c.serverWarnings(), changes[finished-len(step):])
			if c.kind == firewallPolicies {
				warnings = withoutPlannedPorts(warnings, changes[finished:])
			}
			if err := s.report(c.object, c.result, warnings); err != nil {
				return err
			}
			c.done = true
		}
		progress.show(finished, len(changes))
	}
	return nil
}

// writeFailed returns the command's error for that of a step. written says whether an earlier step was stored.
func (s Session) writeFailed(ctx context.Context, changes step, err error, written bool) error {
	c := changes[0]
	refusal, refused := errors.AsType[*client.Refusal](err)
	if refused {
		c = changes.culprit(changes.explained(refusal).Request)
	}
	switch c.failure = err; {
	case refused && !written && refusal.Status == http.StatusForbidden:
		return s.untried(err)
	case refused && !written && refusal.Status < http.StatusInternalServerError:
		return s.refused(ctx, c, refusal)
	}
	return s.explain(ctx, c, err)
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
