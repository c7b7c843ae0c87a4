package localswitch

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"kvnet/agent/host/ovs"
	"kvnet/southbound/openflow/flowsave"
	"kvnet/southbound/ovsdb"
)

// saved is what a switch had when it was stopped.
type saved struct {
	// Ports are the OpenFlow numbers by interface name.
	Ports map[string]int64           `json:"ports"`
	Rules map[string]*flowsave.Rules `json:"rules"` // by bridge
}

func (d *daemons) ports() map[string]int64 {
	numbers := map[string]int64{}
	for i := range d.replica.Tables().All("Interface") {
		if number := ovsdb.Atom[int64](i, "ofport"); number > 0 {
			numbers[ovsdb.Atom[string](i, "name")] = number
		}
	}
	return numbers
}

// save writes the rules, groups and meters of the bridges that respond.
func (d *daemons) save() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	s := saved{Ports: d.ports(), Rules: map[string]*flowsave.Rules{}}
	for _, bridge := range d.bridges() {
		err := ovs.WithBridge(ctx, d.RunDir, bridge, func(c *flowsave.Conn) error {
			rules, err := c.Snapshot()
			if err == nil {
				s.Rules[bridge] = rules.WithoutLog()
			}
			return err
		})
		if err != nil {
			d.log.Warn("a bridge will have no rules until the leader installs them", "bridge", bridge, "error", err)
		}
	}
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	d.log.Info("saving rules", "bridges", len(s.Rules))
	return d.writeFile(savedFile, text)
}

// restore uses the saved rules once: after a later crash they would be outdated.
func (d *daemons) restore(ctx context.Context) error {
	text, err := os.ReadFile(d.path(savedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var s saved
	if err = errors.Join(err, os.Remove(d.path(savedFile)), json.Unmarshal(text, &s)); err != nil {
		return fmt.Errorf("read %s: %w", d.path(savedFile), err)
	}
	if err := s.checkPorts(d.ports()); err != nil {
		return err
	}
	for bridge, rules := range s.Rules {
		if rules != nil {
			d.log.Info("restoring rules", "bridge", bridge, "rules", rules.Len())
			if failure := ovs.WithBridge(ctx, d.RunDir, bridge, func(c *flowsave.Conn) error { return c.Restore(rules) }); failure != nil {
				err = errors.Join(err, fmt.Errorf("bridge %s: %w", bridge, failure))
			}
		}
	}
	return err
}

// checkPorts returns an error if the rules of one port would apply to another. A new port may have the number of one that is
// still there, because they are then on different bridges.
func (s saved) checkPorts(now map[string]int64) error {
	freed := map[int64]bool{}
	for name, number := range s.Ports {
		if now[name] != number {
			freed[number] = true
		}
	}
	for name, number := range now {
		if before, known := s.Ports[name]; known && before != number || !known && freed[number] {
			return fmt.Errorf("port %s has another OpenFlow number than before, or that of a former port, so no rule is restored", name)
		}
	}
	return nil
}
