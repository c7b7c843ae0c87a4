package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"text/tabwriter"

	"kvnet/model"
	"kvnet/northbound/client"
	"kvnet/northbound/onos"
)

// Import says what Session.Import reads and whether it writes.
type Import struct {
	// ONOS is the source, unless File names one that Save has written.
	ONOS client.Client
	File string
	// Nodes and Ports name optional files with the lists that ONOS's shell prints.
	Nodes, Ports string
	// Save names an optional file that receives everything that was read.
	Save string
	// Write applies the changes. Without it they are only shown.
	Write bool
	// Replace also replaces objects that differ in kvnet.
	Replace bool
}

// Import copies the objects of an ONOS to kvnet and prints the differences.
func (s Session) Import(ctx context.Context, i Import) error {
	s.Client.Consistent = true
	state, err := i.read(ctx)
	if err != nil {
		return err
	}
	if i.Save != "" {
		if err := save(state, i.Save); err != nil {
			return fmt.Errorf("import: --save: %w", err)
		}
	}
	kubernetes, err := onos.AskKubernetes(ctx, s.Client)
	if err != nil {
		return fmt.Errorf("import: %w", err)
	}
	plan, err := onos.NewPlan(ctx, state, s.Client, onos.Options{Replace: i.Replace, PortsOfKubernetes: kubernetes.Connected})
	if err != nil {
		return fmt.Errorf("import: %w", err)
	}
	if i.Write {
		progress := s.startProgress("Imported")
		plan.Progress = progress.show
		if err = plan.Do(ctx, s.Client); err != nil {
			err = fmt.Errorf("import: %w", err)
		}
		progress.clear()
	}
	err = errors.Join(i.show(s.Out, plan, append(kubernetes.Remarks(state), plan.Remarks...)), err)
	if i.File == "" { // the last lines are the hardest to miss
		if warning := onos.RollbackWarning(ctx, i.ONOS); warning != "" {
			fprintf(s.Out, "\nWarning: %s.\nBefore you stop ONOS, run this in its shell:\n  %s\n", warning, onos.KeepRulesCommand)
		}
	}
	return err
}

// read returns what ONOS knows.
func (i Import) read(ctx context.Context) (state onos.State, err error) {
	if i.File == "" {
		state, err = onos.Read(ctx, i.ONOS)
		if client.Refused(err, http.StatusUnauthorized) {
			// Not wrapped: callers would take it for a refusal of kvnet's password.
			return nil, errors.New(err.Error() + "; ONOS's password is taken from ONOS_PASSWORD")
		}
	} else {
		err = readFile(i.File, func(f io.Reader) (err error) {
			state, err = onos.Load(f)
			return err
		})
	}
	if err != nil {
		return nil, fmt.Errorf("import: --from: %w", err)
	}
	for _, f := range []struct{ kind, name string }{{onos.Nodes, i.Nodes}, {onos.Ports, i.Ports}} {
		if f.name == "" {
			continue
		}
		if err := readFile(f.name, func(in io.Reader) error { return state.AddPrinted(f.kind, in) }); err != nil {
			return nil, fmt.Errorf("import: --%ss: %w", f.kind, err)
		}
	}
	return state, nil
}

func save(state onos.State, name string) error {
	var b bytes.Buffer
	if err := state.Write(&b); err != nil {
		return err
	}
	return os.WriteFile(name, b.Bytes(), 0o600)
}

// sections are the parts of the list below the table: the actions, what the heading says before
// the import and what it says afterwards.
var sections = []struct {
	action        onos.Action
	before, after string
}{
	{onos.Create, "To be created", "Created"},
	{onos.Carry, "To be updated from ONOS, because traffic depends on it", "Updated from ONOS, because traffic depends on it"},
	{onos.Replace, "To be replaced", "Replaced"},
	{onos.Differs, "Different in kvnet, and kept without --replace", "Different in kvnet, and kept without --replace"},
	{onos.Skip, "Left out", "Left out"},
	{onos.Refuse, "Cannot be imported", "Could not be imported"},
}

// show prints what is to be done, or was done. It fails if kvnet can't have everything.
func (i Import) show(out io.Writer, plan *onos.Plan, remarks []string) error {
	var b bytes.Buffer
	for _, r := range remarks {
		fprintf(&b, "%s\n", r)
	}
	i.showTable(&b, plan)
	for _, s := range sections {
		heading := s.before
		if i.Write {
			heading = s.after
		}
		showItems(&b, heading, plan, func(x *onos.Item) bool {
			return x.Action == s.action && (x.Done || !i.Write || !x.Action.Writes())
		})
	}
	refused, left := 0, 0
	for _, x := range plan.Items {
		if x.Action == onos.Refuse {
			refused++
		} else if i.Write && x.Action.Writes() && !x.Done {
			left++
		}
	}
	if left > 0 {
		showItems(&b, "Not done", plan, func(x *onos.Item) bool { return x.Action.Writes() && !x.Done })
		fmt.Fprintln(&b, "Run the same command again to resume.")
	}
	if !i.Write {
		fmt.Fprintln(&b, "Nothing was changed: this was a dry run. Use --yes to apply it.")
	}
	if _, err := out.Write(b.Bytes()); err != nil {
		return fmt.Errorf("import: print: %w", err)
	}
	if refused > 0 {
		return fmt.Errorf("import: %d of %d objects cannot be imported", refused, len(plan.Items))
	}
	return nil
}

// showTable prints how many objects of each kind there are, by what becomes of them.
func (i Import) showTable(out io.Writer, plan *onos.Plan) {
	var kinds []string
	count := map[string]map[onos.Action]int{}
	for _, x := range plan.Items {
		if count[x.Kind] == nil {
			kinds = append(kinds, x.Kind)
			count[x.Kind] = map[onos.Action]int{}
		}
		count[x.Kind][x.Action]++
	}
	if len(kinds) == 0 {
		fmt.Fprintln(out, "ONOS has no objects.")
		return
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "KIND\tEQUAL\tCREATE\tCARRY OVER\tREPLACE\tDIFFERENT\tLEFT OUT\tREFUSED")
	for _, k := range kinds {
		c := count[k]
		fprintf(w, "%s\t%d\t%d\t%d\t%d\t%d\t%d\t%d\n", k, c[onos.Equal], c[onos.Create], c[onos.Carry], c[onos.Replace], c[onos.Differs], c[onos.Skip], c[onos.Refuse])
	}
	_ = w.Flush() // out is a buffer
}

// showItems prints the items that a section is about, under its heading.
func showItems(out io.Writer, heading string, plan *onos.Plan, about func(*onos.Item) bool) {
	for _, x := range plan.Items {
		if !about(x) {
			continue
		}
		if heading != "" {
			fprintf(out, "\n%s:\n", heading)
			heading = ""
		}
		fprintf(out, "  %s %s", x.Kind, printable(model.Shown(x.Key)))
		if x.Reason != "" {
			fprintf(out, ": %s", x.Reason)
		}
		fmt.Fprintln(out)
		for _, w := range x.Warnings {
			fprintf(out, "    %s\n", w)
		}
	}
}
