package vswitch

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvnet/model"
	"kvnet/model/ovsbugs"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// Inventory is what the database of a host says at one moment.
type Inventory struct {
	Bridges []BridgeSettings // by name
	Ports   []PortSettings   // by name
	// Generation is that of the last leader that has managed the host.
	Generation uint64
	// StaleMegaflows says that a datapath may keep outdated flows, and no agent purges them.
	StaleMegaflows bool
	// Agent is what the host's agent reports.
	Agent model.AgentReport
	// AgentStopped says that the agent that wrote the report no longer runs.
	AgentStopped bool
	// StatusInterval is how often ovs-vswitchd updates the status of controllers.
	StatusInterval time.Duration
}

// BridgeSettings says how a bridge is controlled.
type BridgeSettings struct {
	Name        string
	DPID        model.DPID
	Secure      bool // it keeps to its rules while it has no controller
	Controllers []Controller
	// Datapath is the type of its datapath.
	Datapath string
}

// Controller is a controller of a bridge.
type Controller struct {
	Target    string
	Connected bool   // Open vSwitch says so up to 5 s late
	LastError string // in the words of Open vSwitch
	// Age is the time since it connected, as of the last update.
	Age time.Duration
	// Cluster is the id of the kvnet cluster that has configured it, if any.
	Cluster string
}

// PortSettings is an interface with the settings of its port.
type PortSettings struct {
	Interface
	Tag uint16 // 0: the port is a trunk
}

// Inspect reads the database of a host, and changes nothing.
func Inspect(ctx context.Context, remote ovsdb.Remote, c ovsdb.Config) (Inventory, error) {
	s, err := ovsdb.Dial(ctx, remote, c)
	if err != nil {
		return Inventory{}, err
	}
	defer s.Close()
	read := maps.Clone(columns)
	read[tableController] = append(slices.Clip(read[tableController]), "status")
	read[tableRoot] = append(slices.Clip(read[tableRoot]), "ovs_version", "other_config")
	replica, err := s.Monitor(ctx, read)
	if err != nil {
		return Inventory{}, err
	}
	v := newView(replica.Tables())
	if v == nil {
		return Inventory{}, fmt.Errorf("ovsdb at %s is not initialized", remote.Address)
	}
	inventory := v.inventory()
	if v.root.HasExternalID(externalids.AgentLocks) {
		inventory.AgentStopped, err = s.Lock(ctx, externalids.PresenceLock)
	}
	return inventory, err
}

// minStatusInterval is the default of other_config:stats-update-interval, and its minimum.
const minStatusInterval = 5 * time.Second

// durationAt reads a number in a map column. It returns 0 if there is none.
func durationAt(r *ovsdb.Record, column, key string, unit time.Duration) time.Duration {
	text, _ := r.Key(column, key)
	number, _ := strconv.ParseInt(text, 10, 32)
	return time.Duration(number) * unit
}

func controllerOf(r *ovsdb.Record) Controller {
	c := Controller{
		Target: ovsdb.Atom[string](r, "target"), Connected: ovsdb.Atom[bool](r, "is_connected"),
		Age: durationAt(r, "status", "sec_since_connect", time.Second),
	}
	c.LastError, _ = r.Key("status", "last_error")
	c.Cluster, _ = r.Key("external_ids", keyCluster)
	return c
}

func (v *view) inventory() (out Inventory) {
	out.StatusInterval = max(minStatusInterval, durationAt(v.root, "other_config", "stats-update-interval", time.Millisecond))
	out.Generation = generationOf(v.root)
	out.Agent = v.agent()
	version := ovsdb.Atom[string](v.root, "ovs_version")
	for _, n := range slices.Sorted(maps.Keys(v.bridges)) {
		r := v.bridges[n]
		if ovsbugs.StaleMegaflows(version, datapathType(r)) && !v.root.HasExternalID(externalids.AgentPurges) {
			out.StaleMegaflows = true
		}
		b := BridgeSettings{Name: n, DPID: datapathID(r), Secure: ovsdb.Atom[string](r, "fail_mode") == "secure", Datapath: datapathType(r)}
		for _, id := range ovsdb.Atoms[ovsdb.UUID](r, "controller") {
			if c := v.tables.Get(tableController, id); c != nil {
				b.Controllers = append(b.Controllers, controllerOf(c))
			}
		}
		slices.SortFunc(b.Controllers, func(a, b Controller) int { return strings.Compare(a.Target, b.Target) })
		out.Bridges = append(out.Bridges, b)
	}
	for _, i := range v.list() {
		out.Ports = append(out.Ports, PortSettings{Interface: i, Tag: i.Tag})
	}
	return out
}
