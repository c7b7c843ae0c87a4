package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"kvnet/model"
	restclient "kvnet/northbound/client"
	"kvnet/northbound/onos"
)

// importCall is what `kvnet import` was called with.
type importCall struct {
	client
	from, fromUser     string
	nodes, ports, save string
	yes, replace       bool
}

func importCommand() *cobra.Command {
	var i importCall
	cmd := &cobra.Command{
		Use:   "import --from URL",
		Short: "Bring over what an ONOS knows",
		Long: `This compares the networks, security groups, routers, load balancers and floating IPs
of a running ONOS with those of kvnet, and shows what would be written. With --yes it is
done. ONOS isn't changed.

ONOS's REST tells neither nodes nor ports. If kvnet watches Kubernetes they come from
there; else give the lists that ONOS's shell prints:
  ssh -p 8101 onos@ONOS kubevirt-nodes -j > nodes.json
  ssh -p 8101 onos@ONOS kubevirt-ports -j > ports.json

What kvnet has already stays as it is, but for what traffic depends on: the gateway of a
router, the MAC of its upstream router and the address of a port are ONOS's afterwards.
With --replace everything else that differs becomes as in ONOS, too.

A second call writes what the first one couldn't. With --save everything that was read is
kept in a file, which --from takes in the place of ONOS's address: so it can be called
when ONOS is stopped. docs/moving-from-onos.md says when to do what.

Kvnet's password is taken from KVNET_PASSWORD, that of ONOS from ONOS_PASSWORD; it is
"rocks" if there is none.`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error { return i.run(cmd.Context(), cmd.OutOrStdout()) },
	}
	f := cmd.Flags()
	f.StringVar(&i.from, "from", "", "address of ONOS's REST, such as http://onos:8181, or a file that --save has written")
	f.StringVar(&i.fromUser, "from-user", "onos", "account of ONOS; its password is taken from ONOS_PASSWORD")
	f.StringVar(&i.nodes, "nodes", "", "file with what `kubevirt-nodes -j` prints")
	f.StringVar(&i.ports, "ports", "", "file with what `kubevirt-ports -j` prints")
	f.StringVar(&i.save, "save", "", "write what was read to this file")
	f.BoolVar(&i.replace, "replace", false, "also replace what is otherwise in kvnet than in ONOS")
	f.BoolVar(&i.yes, "yes", false, "do it, rather than only show what would be done")
	i.flags(cmd)
	return cmd
}

func (i importCall) run(ctx context.Context, out io.Writer) error {
	kvnet, err := i.server()
	if err != nil {
		return err
	}
	state, err := i.read(ctx)
	if err != nil {
		return err
	}
	if i.save != "" {
		if err := save(state, i.save); err != nil {
			return fmt.Errorf("import: --save: %w", err)
		}
	}
	kubernetes, err := onos.AskKubernetes(ctx, kvnet)
	if err != nil {
		return fmt.Errorf("import: %w", hinted(err))
	}
	plan, err := onos.NewPlan(ctx, state, kvnet, onos.Options{Replace: i.replace, PortsOfKubernetes: kubernetes.Connected})
	if err != nil {
		return fmt.Errorf("import: %w", err)
	}
	if i.yes {
		if err = plan.Do(ctx, kvnet); err != nil {
			err = fmt.Errorf("import: %w", err)
		}
	}
	return errors.Join(i.show(out, plan, kubernetes.Remarks(state)), err)
}

// read returns what ONOS knows.
func (i importCall) read(ctx context.Context) (state onos.State, err error) {
	switch {
	case i.from == "":
		return nil, misused("--from is needed: the address of ONOS's REST, such as http://onos:8181")
	case checkURL(i.from) == nil:
		state, err = onos.Read(ctx, restclient.Client{URL: i.from, User: i.fromUser, Password: cmp.Or(os.Getenv("ONOS_PASSWORD"), "rocks"), Timeout: callTimeout})
		if restclient.Refused(err, http.StatusUnauthorized) {
			return nil, fmt.Errorf("%w; ONOS's password is taken from ONOS_PASSWORD", err)
		}
	case strings.Contains(i.from, "://"):
		return nil, misused("--from: %w", checkURL(i.from))
	default:
		err = readFile(i.from, func(f io.Reader) (err error) {
			state, err = onos.Load(f)
			return err
		})
	}
	if err != nil {
		return nil, fmt.Errorf("import: --from: %w", err)
	}
	for _, f := range []struct{ kind, name string }{{onos.Nodes, i.nodes}, {onos.Ports, i.ports}} {
		if f.name == "" {
			continue
		}
		if err := readFile(f.name, func(in io.Reader) error { return state.AddPrinted(f.kind, in) }); err != nil {
			return nil, fmt.Errorf("import: --%ss: %w", f.kind, err)
		}
	}
	return state, nil
}

func readFile(name string, read func(io.Reader) error) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	if err := read(f); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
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
	{onos.Carry, "To be as in ONOS, because traffic depends on it", "As in ONOS now, because traffic depends on it"},
	{onos.Replace, "To be replaced", "Replaced"},
	{onos.Differs, "Otherwise in kvnet, and left alone without --replace", "Otherwise in kvnet, and left alone without --replace"},
	{onos.Skip, "Left out", "Left out"},
	{onos.Refuse, "Can't be had", "Couldn't be had"},
}

// show prints what is to be done, or was done. It fails if kvnet can't have everything.
func (i importCall) show(out io.Writer, plan *onos.Plan, remarks []string) error {
	var b bytes.Buffer
	for _, r := range remarks {
		fmt.Fprintln(&b, r)
	}
	i.showTable(&b, plan)
	for _, s := range sections {
		heading := s.before
		if i.yes {
			heading = s.after
		}
		showItems(&b, heading, plan, func(x *onos.Item) bool {
			return x.Action == s.action && (x.Done || !i.yes || !x.Action.Writes())
		})
	}
	refused, left := 0, 0
	for _, x := range plan.Items {
		if x.Action == onos.Refuse {
			refused++
		} else if i.yes && x.Action.Writes() && !x.Done {
			left++
		}
	}
	if left > 0 {
		showItems(&b, "Not done", plan, func(x *onos.Item) bool { return x.Action.Writes() && !x.Done })
		fmt.Fprintln(&b, "The same command goes on from here.")
	}
	if !i.yes {
		fmt.Fprintln(&b, "Nothing was changed: this was a dry run. Do it with --yes.")
	}
	if _, err := out.Write(b.Bytes()); err != nil {
		return fmt.Errorf("import: print: %w", err)
	}
	if refused > 0 {
		return fmt.Errorf("import: kvnet can't have %d of %d objects", refused, len(plan.Items))
	}
	return nil
}

// showTable prints how many objects of each kind there are, by what becomes of them.
func (i importCall) showTable(out io.Writer, plan *onos.Plan) {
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
		fmt.Fprintln(out, "ONOS has nothing.")
		return
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "KIND\tEQUAL\tCREATE\tCARRY OVER\tREPLACE\tDIFFERENT\tLEFT OUT\tREFUSED")
	for _, k := range kinds {
		c := count[k]
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d\t%d\t%d\t%d\n", k, c[onos.Equal], c[onos.Create], c[onos.Carry], c[onos.Replace], c[onos.Differs], c[onos.Skip], c[onos.Refuse])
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
			fmt.Fprintf(out, "\n%s:\n", heading)
			heading = ""
		}
		fmt.Fprintf(out, "  %s %s", x.Kind, model.Shown(x.Key))
		if x.Reason != "" {
			fmt.Fprintf(out, ": %s", x.Reason)
		}
		fmt.Fprintln(out)
		for _, w := range x.Warnings {
			fmt.Fprintf(out, "    %s\n", w)
		}
	}
}
