package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"kvnet/model"
	"kvnet/northbound/rest"
)

// adoptCall is what `kvnet adopt` was called with.
type adoptCall struct {
	client
	cookie, dpid           string
	yes, removeUnsupported bool
	withoutVMs             bool
}

func adoptCommand() *cobra.Command {
	var a adoptCall
	cmd := &cobra.Command{
		Use:   "adopt [--cookie VALUE/MASK]",
		Short: "Take over switches of another kvnet or of ONOS",
		Long: `Where another kvnet or ONOS has controlled a switch, kvnet writes nothing before it is
told to. This shows what a take-over does to each connected switch: how many rules the
former controller has there, how many of them one of kvnet's replaces and how many go,
how many groups go with them, how many rules kvnet adds, and which rules go. With --yes
it is done.

Without --cookie, switches are taken over that another kvnet controls, or one whose data
is lost. If this server was only started with the wrong --data-dir, start it with the
right one instead.

With --cookie, rules of ONOS are taken over: on each switch in one step, kvnet's own
rules first, so that no packet is lost. Stop ONOS before, or it writes its rules again.
ONOS's cookies have the application's id in the upper 16 bits:
  kvnet adopt --cookie 0x00b5000000000000/0xffff000000000000
Rules of a purpose that kvnet doesn't know are removed only with
--remove-unsupported; without it such a switch is left as it is.
The password is taken from KVNET_PASSWORD.`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := a.check(); err != nil {
				return usageError{err}
			}
			return a.run(cmd.Context(), cmd.OutOrStdout())
		},
	}
	f := cmd.Flags()
	f.StringVar(&a.cookie, "cookie", "", "cookie and mask of ONOS's rules, VALUE/MASK; default: switches of another kvnet")
	f.StringVar(&a.dpid, "switch", "", "only this switch (of:…); default: all that are connected")
	f.BoolVar(&a.yes, "yes", false, "do it, rather than only show what would be done")
	f.BoolVar(&a.removeUnsupported, "remove-unsupported", false, "also remove rules that do what kvnet can't do yet")
	f.BoolVar(&a.withoutVMs, "without-vms", false, "take over rules of ONOS although kvnet knows no port of a VM")
	a.flags(cmd)
	return cmd
}

// check refuses what no server has to be asked about.
func (a adoptCall) check() error {
	if a.cookie != "" {
		if _, _, err := rest.ParseCookie(a.cookie); err != nil {
			return fmt.Errorf("--cookie: %w", err)
		}
	}
	if a.dpid != "" {
		if _, err := model.ParseDPID(a.dpid); err != nil {
			return fmt.Errorf("--switch: %w", err)
		}
	}
	return nil
}

func (a adoptCall) run(ctx context.Context, out io.Writer) error {
	request := map[string]any{"switch": a.dpid, "dryRun": !a.yes, "removeUnsupported": a.removeUnsupported, "withoutVMs": a.withoutVMs}
	if a.cookie != "" {
		request["cookie"] = a.cookie
	}
	body, err := json.Marshal(request)
	if err != nil {
		return fmt.Errorf("adopt: %w", err)
	}
	server, err := a.server()
	if err != nil {
		return err
	}
	var report rest.AdoptReport
	if err := server.Ask(ctx, http.MethodPost, "/kvnet/v1/adopt", body, &report); err != nil {
		return fmt.Errorf("adopt: %w", hinted(err))
	}
	return a.show(out, report)
}

// show prints the report. It fails if not every switch was taken over.
func (a adoptCall) show(out io.Writer, r rest.AdoptReport) error {
	var b bytes.Buffer
	switch {
	case len(r.Switches) == 0 && a.cookie == "":
		fmt.Fprintln(&b, "No switch of another kvnet is connected. Rules of ONOS are taken over with --cookie.")
		_, err := out.Write(b.Bytes())
		return err
	case len(r.Switches) == 0:
		fmt.Fprintln(&b, "No switch is connected.")
	default:
		w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
		fmt.Fprintln(w, "SWITCH\tMATCHED\tREPLACED\tREMOVED\tGROUPS REMOVED\tADDED\tERROR")
		for _, s := range r.Switches {
			fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d\t%d\t%s\n", s.ID, s.Matched, s.Replaced, s.Removed, s.Groups, s.Added, s.Error)
		}
		if err := w.Flush(); err != nil {
			return fmt.Errorf("adopt: print: %w", err)
		}
	}
	unsupported := a.showRemoved(&b, r.Switches)
	for _, x := range r.Waiting {
		fmt.Fprintf(&b, "%s waits for %s: its rules are not among those that are added.\n", x.Owner, x.For)
	}
	for _, w := range r.Warnings {
		fmt.Fprintf(&b, "Warning: %s.\n", w)
	}
	failed := 0
	for _, s := range r.Switches {
		if s.Error != "" {
			failed++
		}
	}
	if unsupported && !a.yes && !a.removeUnsupported {
		fmt.Fprintln(&b, "Switches with rules that do what kvnet can't do yet are left as they are, unless --remove-unsupported is given.")
	}
	if !a.yes {
		fmt.Fprintln(&b, "Nothing was changed: this was a dry run. Do it with --yes.")
	}
	if _, err := out.Write(b.Bytes()); err != nil {
		return fmt.Errorf("adopt: print: %w", err)
	}
	if failed > 0 {
		return fmt.Errorf("adopt: %d of %d switches are not taken over", failed, len(r.Switches))
	}
	return nil
}

// showRemoved prints the rules that go, those first that do what kvnet can't do. It
// reports whether there are such.
func (a adoptCall) showRemoved(out io.Writer, switches []rest.AdoptView) (unsupported bool) {
	for _, s := range switches {
		if len(s.RemovedRules) == 0 {
			continue
		}
		if a.yes && s.Error == "" {
			fmt.Fprintf(out, "\nRemoved from %s:\n", s.ID)
		} else {
			fmt.Fprintf(out, "\nTo be removed from %s:\n", s.ID)
		}
		for _, r := range s.RemovedRules {
			if r.Unsupported != "" {
				unsupported = true
				fmt.Fprintf(out, "  %s  <- %s: kvnet can't do that yet\n", r.Rule, r.Unsupported)
			}
		}
		for _, r := range s.RemovedRules {
			if r.Unsupported == "" {
				fmt.Fprintf(out, "  %s\n", r.Rule)
			}
		}
	}
	return unsupported
}
