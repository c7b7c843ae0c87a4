package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// Adopt takes over switches and prints the result. It fails unless all of them were taken over.
func (s Session) Adopt(ctx context.Context, a client.Adoption) error {
	report, err := s.Client.Adopt(ctx, a)
	if err != nil {
		return fmt.Errorf("adopt: %w", err)
	}
	return showAdoption(s.Out, a, report)
}

// showAdoption prints the report. It fails if not every switch was taken over.
func showAdoption(out io.Writer, a client.Adoption, r api.AdoptReport) error {
	var b bytes.Buffer
	switch {
	case len(r.Switches) == 0 && len(r.Hosts)+len(r.Warnings) == 0 && a.Cookie == "":
		fmt.Fprintln(&b, "No switch of another kvnet is connected. To replace ONOS's rules, use --cookie.")
		_, err := out.Write(b.Bytes())
		return err
	case len(r.Switches) == 0 && a.Cookie == "":
	case len(r.Switches) == 0:
		fmt.Fprintln(&b, "No switch is connected.")
	default:
		w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
		fmt.Fprintln(w, "SWITCH\tMATCHED\tREPLACED\tREMOVED\tGROUPS REMOVED\tADDED\tERROR")
		for _, s := range r.Switches {
			fprintf(w, "%s\t%d\t%d\t%d\t%d\t%d\t%s\n", s.ID, s.Matched, s.Replaced, s.Removed, s.Groups, s.Added, s.Error)
		}
		if err := w.Flush(); err != nil {
			return fmt.Errorf("adopt: print: %w", err)
		}
	}
	unsupported := showRemoved(&b, a, r.Switches)
	if len(r.Hosts) > 0 {
		fprintf(&b, "Nodes whose bridges pass to this cluster: %s.\n", strings.Join(r.Hosts, ", "))
	}
	for _, x := range r.Waiting {
		fprintf(&b, "%s waits for %s: its rules are not added yet.\n", x.Owner, x.For)
	}
	for _, w := range r.Warnings {
		fprintf(&b, "Warning: %s.\n", w)
	}
	failed := 0
	for _, s := range r.Switches {
		if s.Error != "" {
			failed++
		}
	}
	if unsupported && a.DryRun && !a.RemoveUnsupported {
		fmt.Fprintln(&b, "Switches with unsupported rules are skipped, unless you pass --remove-unsupported.")
	}
	if a.DryRun {
		fmt.Fprintln(&b, "Nothing was changed: this was a dry run. Use --yes to apply it.")
	}
	if _, err := out.Write(b.Bytes()); err != nil {
		return fmt.Errorf("adopt: print: %w", err)
	}
	if failed > 0 {
		return fmt.Errorf("adopt: %d of %d switches were not taken over", failed, len(r.Switches))
	}
	return nil
}

// showRemoved prints the rules that go, those first that do what kvnet can't do. It
// reports whether there are such.
func showRemoved(out io.Writer, a client.Adoption, switches []api.AdoptView) (unsupported bool) {
	for _, s := range switches {
		if len(s.RemovedRules) == 0 {
			continue
		}
		if !a.DryRun && s.Error == "" {
			fprintf(out, "\nRemoved from %s:\n", s.ID)
		} else {
			fprintf(out, "\nTo be removed from %s:\n", s.ID)
		}
		for _, r := range s.RemovedRules {
			if r.Unsupported != "" {
				unsupported = true
				fprintf(out, "  %s  <- %s: not supported by kvnet\n", r.Rule, r.Unsupported)
			}
		}
		for _, r := range s.RemovedRules {
			if r.Unsupported == "" {
				fprintf(out, "  %s\n", r.Rule)
			}
		}
	}
	return unsupported
}
