// Package zonelimits holds each tenant to its share of the host's conntrack table.
package zonelimits

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/agent/duty"
	"kvnet/agent/host/conntrack"
	"kvnet/agentapi"
	"kvnet/southbound/externalids"
)

// nearlyFull is the percentage from which a zone or a table is reported.
const nearlyFull = 90

// zonesFile lists the conntrack zones that may have a limit from the agent.
const zonesFile = "zones.json"

// A timeout means that ovs-vswitchd hangs.
var task = duty.Task{Name: "conntrack", Goal: "limit conntrack zones", Readiness: duty.MustNotTimeOut}

// Duty owns the limits of kvnet's conntrack zones.
type Duty struct {
	env            duty.Env
	share          conntrack.Limit
	guard          *conntrack.Guard
	entries, limit *prometheus.GaugeVec
	last           conntrackReport
}

// New returns the duty, which runs guard.
func New(env duty.Env, share conntrack.Limit, guard *conntrack.Guard) *Duty {
	return &Duty{
		env: env, share: share, guard: guard,
		entries: env.Metrics.NewGaugeVec(prometheus.GaugeOpts{
			Name: "kvnet_agent_conntrack_entries", Help: `Entries in a zone of kvnet that is in use, or with zone="all" in the whole table.`,
		}, []string{"datapath", "zone"}),
		limit: env.Metrics.NewGaugeVec(prometheus.GaugeOpts{
			Name: "kvnet_agent_conntrack_limit", Help: "The limit of these entries.",
		}, []string{"datapath", "zone"}),
	}
}

// Info implements duty.Duty.
func (*Duty) Info() duty.Info {
	return duty.Info{Tasks: []duty.Task{task}, Keys: []string{externalids.AgentConntrack}, Files: []string{zonesFile}}
}

// Apply implements duty.Duty.
func (d *Duty) Apply(ctx context.Context, in duty.Input) duty.Result {
	if !in.IsNode() || in.OVSDB.Err != nil {
		return task.Result(nil)
	}
	result := task.Result(d.limitZones(ctx, in.Settings.Zones, in.Settings.Namespaces))
	result.Report = map[string]string{externalids.AgentConntrack: strconv.FormatUint(d.last.percent/10*10, 10)}
	result.Problems = d.last.problems
	return result
}

// Run watches the kernel's table, which cannot wait for the loop.
func (d *Duty) Run(ctx context.Context, _ func()) {
	if err := d.guard.Run(ctx); err != nil {
		d.env.Log.Warn("full conntrack zones may stay blocked until the agent runs again", "error", err)
	}
}

func (d *Duty) readZones() (zones []uint16, err error) {
	if err := d.env.State.ReadJSON(zonesFile, &zones); err != nil {
		return nil, err
	}
	return zones, nil
}

// conntrackReport is what the last check of the limits found.
type conntrackReport struct {
	percent  uint64 // of the fullest table
	problems []string
	series   [][2]string // label values of the metrics
}

func (r *conntrackReport) addBlocked(namespaces []string) {
	for _, name := range namespaces {
		r.problems = append(r.problems, fmt.Sprintf("namespace %s has more entries than the nearly full conntrack table has left, so its new connections fail", name))
	}
}

// limitZones holds kvnet's zones to their share in every datapath. It compares with the switch each
// time, because a restarted ovs-vswitchd has lost its limits.
func (d *Duty) limitZones(ctx context.Context, zones []uint16, namespaces conntrack.Namespaces) error {
	var report conntrackReport
	defer func() { d.replaceConntrackReport(report) }()
	limited, err := d.readZones()
	if err != nil {
		d.env.Log.Warn("limits of former conntrack zones may remain", "error", err)
	}
	if d.share.Value == 0 {
		zones = nil
		namespaces = nil
	}
	d.guard.WatchNamespaces(namespaces)
	report.addBlocked(d.guard.BlockedNamespaces())
	former := slices.DeleteFunc(limited, func(zone uint16) bool {
		_, current := slices.BinarySearch(zones, zone)
		return current
	})
	// A zone is recorded before it gets a limit, so that Cleanup finds it after a crash.
	if err := d.env.State.WriteJSON(zonesFile, slices.Concat(zones, former)); err != nil {
		return err
	}
	vswitchd := d.guard.Switch
	datapaths, err := vswitchd.Datapaths(ctx)
	if err != nil {
		return err
	}
	if d.share.Value != 0 {
		busy, err := d.withEntries(ctx, vswitchd, datapaths, former)
		if err != nil {
			return err
		}
		former = slices.DeleteFunc(former, func(zone uint16) bool { return busy[zone] })
		zones = slices.Concat(zones, slices.Sorted(maps.Keys(busy)))
	}
	for _, datapath := range datapaths {
		if err := d.limitDatapath(ctx, vswitchd, datapath, zones, namespaces, &report); err != nil {
			return err
		}
		if err := vswitchd.DeleteLimits(ctx, datapath, former); err != nil {
			return err
		}
	}
	return errors.Join(d.reportEgress(&report), d.env.State.WriteJSON(zonesFile, slices.Concat(zones)))
}

// reportEgress adds the routers that the node egress blocks.
func (d *Duty) reportEgress(report *conntrackReport) error {
	exhausted, err := d.guard.Exhausted()
	var problems []string
	for _, e := range exhausted {
		what := "conntrack table, so its new connections fail"
		if e.Server.IsValid() {
			what = fmt.Sprintf("source ports towards %s, so its new connections there fail", e.Server)
		}
		problems = append(problems, fmt.Sprintf(externalids.ExhaustedRouter+" has used its share of the host's %s", e.Router, what))
	}
	slices.Sort(problems)
	report.problems = append(report.problems, slices.Compact(problems)...)
	return err
}

// withEntries returns those of some limited zones that have entries. Such a zone keeps its limit when the servers no longer name it:
// a switch that has lost its controller may still have the rules that fill it.
func (d *Duty) withEntries(ctx context.Context, vswitchd conntrack.Switch, datapaths []string, zones []uint16) (map[uint16]bool, error) {
	busy := map[uint16]bool{}
	for _, datapath := range datapaths {
		usage, err := d.zoneUsage(ctx, vswitchd, datapath, zones)
		if err != nil {
			return nil, err
		}
		for _, zone := range zones {
			if usage[zone].Entries > 0 || conntrack.InKernel(datapath) && !d.guard.Counted() {
				busy[zone] = true
			}
		}
	}
	return busy, nil
}

func (d *Duty) zoneUsage(ctx context.Context, vswitchd conntrack.Switch, datapath string, zones []uint16) (map[uint16]conntrack.Usage, error) {
	if conntrack.InKernel(datapath) {
		return d.guard.Zones(zones)
	}
	return vswitchd.Zones(ctx, datapath, zones)
}

func (d *Duty) limitDatapath(ctx context.Context, vswitchd conntrack.Switch, datapath string, zones []uint16, namespaces conntrack.Namespaces, report *conntrackReport) error {
	observe := func(zone, subject string, u conntrack.Usage) (percent uint64) {
		d.entries.WithLabelValues(datapath, zone).Set(float64(u.Entries))
		d.limit.WithLabelValues(datapath, zone).Set(float64(u.Limit))
		report.series = append(report.series, [2]string{datapath, zone})
		if u.Limit > 0 {
			percent = 100 * uint64(u.Entries) / uint64(u.Limit)
		}
		if percent >= nearlyFull {
			report.problems = append(report.problems, fmt.Sprintf("%s is at or near its limit of %d entries, beyond which new connections fail", subject, u.Limit))
		}
		return percent
	}
	table, err := vswitchd.Table(ctx, datapath)
	if err != nil {
		return err
	}
	report.percent = max(report.percent, observe("all", "the conntrack table of "+datapath, table))
	limit := d.share.Of(table.Limit)
	if conntrack.InKernel(datapath) {
		d.guard.Watch(datapath, zones, limit)
	}
	usage, err := d.zoneUsage(ctx, vswitchd, datapath, zones)
	if err != nil {
		return err
	}
	var blocked conntrack.Blocked
	if !conntrack.InKernel(datapath) { // there the Guard does it
		blocked = namespaces.Block(table, func(n agentapi.Namespace) (entries uint32) {
			for _, zone := range n.Zones {
				entries += usage[zone].Entries
			}
			return entries
		})
		report.addBlocked(blocked.Names)
	}
	wrong := map[uint32][]uint16{} // by the limit that they need
	for _, zone := range zones {
		u := usage[zone]
		want := limit
		if blocked.Zones[zone] {
			want = min(limit, max(u.Entries, 1)) // 0 is no limit
		}
		if u.Limit != want {
			wrong[want] = append(wrong[want], zone)
		}
		if u.Entries > 0 {
			observe(strconv.Itoa(int(zone)), fmt.Sprintf(externalids.FullZone, zone), conntrack.Usage{Entries: u.Entries, Limit: limit})
		}
	}
	for want, list := range wrong {
		if err := vswitchd.SetLimits(ctx, datapath, list, want); err != nil {
			return err
		}
	}
	return nil
}

// replaceConntrackReport also drops the metrics of zones that are no longer in use.
func (d *Duty) replaceConntrackReport(report conntrackReport) {
	current := make(map[[2]string]bool, len(report.series))
	for _, labels := range report.series {
		current[labels] = true
	}
	for _, labels := range d.last.series {
		if !current[labels] {
			d.entries.DeleteLabelValues(labels[:]...)
			d.limit.DeleteLabelValues(labels[:]...)
		}
	}
	d.last = report
}
