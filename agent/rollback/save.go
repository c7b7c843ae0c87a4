package rollback

import (
	"context"
	"errors"
	"fmt"
	"io"

	"kvnet/northbound/onos"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow/flowsave"
	"kvnet/southbound/ovsdb"
)

// Save writes the bridges that have a controller to a new file, and changes nothing on the host.
func Save(ctx context.Context, runDir, file string, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	h, err := open(ctx, runDir)
	if err != nil {
		return err
	}
	defer h.session.Close()
	saved := savedHost{Format: format}
	var errs []error
	for _, row := range h.bridges() {
		if len(h.rows(row, "controller", tableController)) == 0 {
			continue
		}
		b, err := h.save(ctx, row)
		if err != nil {
			errs = append(errs, fmt.Errorf("bridge %s: %w", name(row), err))
		}
		saved.Bridges = append(saved.Bridges, b)
	}
	if len(saved.Bridges) == 0 {
		errs = append(errs, errors.New("no bridge has a controller, so ONOS does not control this host"))
	}
	if len(errs) > 0 {
		return fmt.Errorf("nothing was saved:\n%w", errors.Join(errs...))
	}
	if err := saved.write(file); err != nil {
		return err
	}
	for _, b := range saved.Bridges {
		_, _ = fmt.Fprintln(out, "saved", b)
	}
	_, err = fmt.Fprintf(out, "A rollback also needs this in ONOS's shell, before you stop ONOS:\n  %s\n", onos.KeepRulesCommand)
	return err
}

func (h *host) save(ctx context.Context, row *ovsdb.Record) (savedBridge, error) {
	b := savedBridge{
		Name: name(row), DatapathID: ovsdb.Atom[string](row, "datapath_id"),
		Protocols: append([]string{}, ovsdb.Atoms[string](row, "protocols")...), Ports: h.virtualPorts(row),
	}
	if ovsdb.Atom[string](row, "fail_mode") != "secure" {
		return b, fmt.Errorf("it would lose its rules when ONOS stops. Run ovs-vsctl set-fail-mode %s secure, which empties it, "+
			"and wait until ONOS has installed them again", b.Name)
	}
	for _, c := range h.rows(row, "controller", tableController) {
		b.Controllers = append(b.Controllers, savedController{
			Target: ovsdb.Atom[string](c, "target"), ConnectionMode: ovsdb.Atom[string](c, "connection_mode"),
			MaxBackoff: optional(c, "max_backoff"), InactivityProbe: optional(c, "inactivity_probe"),
		})
	}
	err := h.withBridge(ctx, b.Name, func(c *flowsave.Conn) error {
		generation, err := c.Generation()
		if err != nil {
			return err
		}
		if b.Rules, err = c.Snapshot(); err != nil {
			return err
		}
		if ofKvnet(generation) || b.Rules.Without(flow.CookieMark, flow.CookieMask).Len() < b.Rules.Len() {
			return errors.New("kvnet has controlled it already, and a host must be saved before that")
		}
		return b.validate()
	})
	return b, err
}

func optional(r *ovsdb.Record, column string) *int64 {
	if values := ovsdb.Atoms[int64](r, column); len(values) > 0 {
		return &values[0]
	}
	return nil
}
