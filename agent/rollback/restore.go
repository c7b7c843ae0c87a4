package rollback

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"kvnet/internal/quote"
	"kvnet/northbound/onos"
	"kvnet/southbound/openflow/flowsave"
	"kvnet/southbound/ovsdb"
	"kvnet/southbound/vswitch"
)

// disconnectTimeout is how long the database may go on calling a stopped controller connected. Open vSwitch
// updates that every 5 s, and needs 10 s to notice that a machine is gone.
const disconnectTimeout = 20 * time.Second

// Restore removes what kvnet has made on the host, and gives the saved bridges their protocols, controllers and
// rules. It changes nothing unless the file fits the host and kvnet has stopped. It may be repeated.
func Restore(ctx context.Context, runDir, file string, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	const unchanged = "nothing was changed:\n%w"
	saved, err := readFile(file)
	if err != nil {
		return fmt.Errorf(unchanged, err)
	}
	h, err := open(ctx, runDir)
	if err != nil {
		return fmt.Errorf(unchanged, err)
	}
	defer h.session.Close()
	if err := eachBridge(saved, h.checkBridge); err != nil {
		return fmt.Errorf(unchanged, err)
	}
	if err := h.checkStopped(ctx, saved); err != nil {
		return fmt.Errorf(unchanged, err)
	}

	// A step that fails does not stop the next: every bridge that gets its rules brings VMs back.
	removed, cleanupErr := vswitch.Cleanup(ctx, h.socket("db.sock"))
	if cleanupErr != nil {
		cleanupErr = fmt.Errorf("remove kvnet's bridges and ports: %w", cleanupErr)
	}
	for _, bridge := range slices.Sorted(slices.Values(removed)) {
		_, _ = fmt.Fprintln(out, "removed bridge", quote.Message(bridge))
	}
	err = errors.Join(cleanupErr, h.restoreSettings(ctx, saved), eachBridge(saved, func(b savedBridge) error {
		err := h.withBridge(ctx, b.Name, func(c *flowsave.Conn) error { return errors.Join(c.Replace(b.Rules), c.ResetGeneration()) })
		if err == nil {
			_, _ = fmt.Fprintln(out, "restored", b)
		}
		return err
	}))
	if err != nil {
		return fmt.Errorf("the host is only partly restored; fix this and repeat the command:\n%w", err)
	}
	_, err = fmt.Fprintf(out, "Start ONOS when all hosts are restored. It deletes these rules again unless it has this setting:\n  %s\n", onos.KeepRulesCommand)
	return err
}

// eachBridge calls f for all bridges, and names them in its errors.
func eachBridge(saved savedHost, f func(savedBridge) error) error {
	var errs []error
	for _, b := range saved.Bridges {
		if err := f(b); err != nil {
			errs = append(errs, fmt.Errorf("bridge %s: %w", quote.Text(quote.Short(b.Name)), err))
		}
	}
	return errors.Join(errs...)
}

// checkBridge checks that the saved rules still mean what they meant.
func (h *host) checkBridge(b savedBridge) error {
	row := h.bridge(b.Name)
	if row == nil {
		return errors.New("this host has no such bridge")
	}
	switch id := ovsdb.Atom[string](row, "datapath_id"); {
	case id == "":
		return errors.New("it has no datapath id: is ovs-vswitchd running?")
	case !strings.EqualFold(id, b.DatapathID):
		return fmt.Errorf("its datapath id is %s, and %q in the file: is that another host's?", id, quote.Short(b.DatapathID))
	}
	now := h.virtualPorts(row)
	for _, port := range slices.Sorted(maps.Keys(b.Ports)) {
		if want := b.Ports[port]; now[port] != want {
			return fmt.Errorf("the rules need port %s with number %d: add it if it is missing, and run ovs-vsctl set interface %[1]s ofport_request=%[2]d", quote.Shell(quote.Short(port)), want)
		}
	}
	return nil
}

// checkStopped checks that the bridges respond, and that no kvnet would undo the restore. kvnet may have
// taken ONOS's address, and is then known by its generation id.
func (h *host) checkStopped(ctx context.Context, saved savedHost) error {
	generations := map[string]uint64{}
	if err := eachBridge(saved, func(b savedBridge) error {
		return h.withBridge(ctx, b.Name, func(c *flowsave.Conn) (err error) {
			generations[b.Name], err = c.Generation()
			return err
		})
	}); err != nil {
		return err
	}
	return h.await(ctx, disconnectTimeout, func() error {
		for _, b := range saved.Bridges {
			row := h.bridge(b.Name)
			if row == nil {
				return fmt.Errorf("bridge %s was deleted", b.Name)
			}
			for _, c := range h.rows(row, "controller", tableController) {
				target := ovsdb.Atom[string](c, "target")
				if ovsdb.Atom[bool](c, "is_connected") && (ofKvnet(generations[b.Name]) || !slices.Contains(b.targets(), target)) {
					return fmt.Errorf("bridge %s is still connected to %s: stop all kvnet servers first", b.Name, target)
				}
			}
		}
		return nil
	})
}

// restoreSettings precedes the rules, because Open vSwitch empties a bridge that gets its first controller or
// another fail mode, and closes its connections when its protocols change.
func (h *host) restoreSettings(ctx context.Context, saved savedHost) error {
	var ops []ovsdb.Operation
	for i, b := range saved.Bridges {
		var controllers ovsdb.Set
		for j, c := range b.Controllers {
			id := fmt.Sprintf("controller_%d_%d", i, j)
			ops, controllers = append(ops, ovsdb.Insert(tableController, id, c.row())), append(controllers, ovsdb.Named(id))
		}
		ops = append(ops, ovsdb.Update(tableBridge,
			ovsdb.Row{"controller": controllers, "protocols": ovsdb.Of(b.Protocols...), "fail_mode": ovsdb.Of("secure")},
			ovsdb.Condition{Column: "name", Function: "==", Value: ovsdb.Of(b.Name)}))
	}
	ops = append(ops, ovsdb.Mutate(tableRoot, []ovsdb.Mutation{{Column: "next_cfg", Mutator: "+=", Value: ovsdb.Of(1)}}))
	_, err := h.session.Transact(ctx, ops...)
	if err == nil {
		err = h.await(ctx, bridgeTimeout, func() error {
			if root := h.root(); root == nil || ovsdb.Atom[int64](root, "cur_cfg") < ovsdb.Atom[int64](root, "next_cfg") {
				return errors.New("ovs-vswitchd has not applied them")
			}
			return nil
		})
	}
	if err != nil {
		return fmt.Errorf("set the protocols and controllers: %w", err)
	}
	return nil
}

func (c savedController) row() ovsdb.Row {
	row := ovsdb.Row{"target": ovsdb.Of(c.Target)}
	if c.ConnectionMode != "" {
		row["connection_mode"] = ovsdb.Of(c.ConnectionMode)
	}
	if c.MaxBackoff != nil {
		row["max_backoff"] = ovsdb.Of(*c.MaxBackoff)
	}
	if c.InactivityProbe != nil {
		row["inactivity_probe"] = ovsdb.Of(*c.InactivityProbe)
	}
	return row
}
