// Package conntrack holds conntrack zones to a share of their table: by a limit in the userspace
// datapath, and by a Guard in the kernel's.
//
// Limits are set for single zones. The default limit would also apply to the zones of the
// host and of other CNIs, and older userspace datapaths count all zones against it together.
package conntrack

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"kvnet/agent/host/ovs"
)

// zonesPerCall keeps the netlink message of a kernel datapath small.
const zonesPerCall = 500

// Limit is a number of entries, or a share of the table. It implements pflag.Value.
type Limit struct {
	Value   uint32
	Percent bool
}

// Set reads a limit such as 50000 or 20%.
func (l *Limit) Set(text string) error {
	digits, percent := strings.CutSuffix(text, "%")
	value, err := strconv.ParseUint(digits, 10, 32)
	if err != nil || percent && value > 100 {
		return fmt.Errorf("%q is neither a number nor a percentage up to 100%%", text)
	}
	*l = Limit{uint32(value), percent}
	return nil
}

// String writes the form that Set reads.
func (l *Limit) String() string {
	if l.Percent {
		return fmt.Sprintf("%d%%", l.Value)
	}
	return fmt.Sprint(l.Value)
}

// Type names the value in help texts.
func (*Limit) Type() string { return "limit" }

// Of returns the number of entries in a table of the given size.
func (l *Limit) Of(size uint32) uint32 {
	if l.Percent {
		return uint32(uint64(size) * uint64(l.Value) / 100)
	}
	return l.Value
}

// Usage is the state of a zone or of a whole table.
type Usage struct{ Entries, Limit uint32 }

// Switch reads and limits the conntrack tables of an ovs-vswitchd.
type Switch struct{ ovs.Control }

// Datapaths returns those that have a bridge, by names such as system@ovs-system. dpctl/dump-dps would list them too,
// but makes a switch without the kernel module log a warning each time.
func (s Switch) Datapaths(ctx context.Context) ([]string, error) {
	output, err := s.Call(ctx, "dpif/dump-dps")
	var datapaths []string
	for bridge := range strings.FieldsSeq(output) { // TYPE@BRIDGE
		kind, _, _ := strings.Cut(bridge, "@")
		datapaths = append(datapaths, kind+"@ovs-"+kind)
	}
	slices.Sort(datapaths)
	return slices.Compact(datapaths), err
}

// InKernel reports whether a datapath is the kernel's.
func InKernel(datapath string) bool { return strings.HasPrefix(datapath, "system@") }

// Table returns the usage of a datapath's conntrack table.
func (s Switch) Table(ctx context.Context, datapath string) (Usage, error) {
	read := func(command, sysctl string) (uint32, error) {
		if InKernel(datapath) {
			return readSysctl(sysctl)
		}
		return parseNumber(s.Call(ctx, command, datapath))
	}
	entries, err := read("dpctl/ct-get-nconns", sysctlCount)
	if err != nil {
		return Usage{}, err
	}
	limit, err := read("dpctl/ct-get-maxconns", sysctlMax)
	return Usage{entries, limit}, err
}

const (
	sysctlCount = "nf_conntrack_count"
	sysctlMax   = "nf_conntrack_max"
)

func readSysctl(name string) (uint32, error) {
	text, err := os.ReadFile("/proc/sys/net/netfilter/" + name)
	return parseNumber(string(text), err)
}

func parseNumber(text string, err error) (uint32, error) {
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 32)
	return uint32(n), err
}

// Zones returns the usage of those of the given zones that have a limit.
func (s Switch) Zones(ctx context.Context, datapath string, zones []uint16) (map[uint16]Usage, error) {
	usage := map[uint16]Usage{}
	for chunk := range slices.Chunk(zones, zonesPerCall) {
		output, err := s.Call(ctx, "dpctl/ct-get-limits", datapath, zoneList(chunk))
		if err != nil {
			return nil, err
		}
		parseLimits(output, usage)
	}
	return usage, nil
}

// parseLimits adds the lines of the form zone=1,limit=10,count=3 to usage.
func parseLimits(output string, usage map[uint16]Usage) {
	for line := range strings.Lines(output) {
		var zone uint16
		var u Usage
		if _, err := fmt.Sscanf(line, "zone=%d,limit=%d,count=%d", &zone, &u.Limit, &u.Entries); err == nil && u.Limit > 0 {
			usage[zone] = u
		}
	}
}

// SetLimits gives each of the zones a limit.
func (s Switch) SetLimits(ctx context.Context, datapath string, zones []uint16, limit uint32) error {
	for chunk := range slices.Chunk(zones, zonesPerCall) {
		args := []string{datapath}
		for _, zone := range chunk {
			args = append(args, fmt.Sprintf("zone=%d,limit=%d", zone, limit))
		}
		if _, err := s.Call(ctx, "dpctl/ct-set-limits", args...); err != nil {
			return err
		}
	}
	return nil
}

// DeleteLimits removes the limits of zones.
func (s Switch) DeleteLimits(ctx context.Context, datapath string, zones []uint16) error {
	for chunk := range slices.Chunk(zones, zonesPerCall) {
		if _, err := s.Call(ctx, "dpctl/ct-del-limits", datapath, zoneList(chunk)); err != nil {
			return err
		}
	}
	return nil
}

func zoneList(zones []uint16) string {
	numbers := make([]string, len(zones))
	for i, zone := range zones {
		numbers[i] = strconv.Itoa(int(zone))
	}
	return "zone=" + strings.Join(numbers, ",")
}
