package uplinks

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"kvnet/southbound/externalids"
)

// An uplink is reported while the agent has had to set it up flapLimit times within flapWindow. Once is normal after a boot.
const (
	flapLimit  = 3
	flapWindow = 5 * time.Minute
)

// flaps has the last times at which the agent set each uplink up.
type flaps map[string][]time.Time

// record adds the uplinks of one round, and returns the problems for the host report.
func (f flaps) record(setUp []string, now time.Time) (problems []string) {
	for _, name := range setUp {
		f[name] = append(f[name], now)
	}
	for _, name := range slices.Sorted(maps.Keys(f)) {
		recent := slices.DeleteFunc(f[name], func(at time.Time) bool { return now.Sub(at) > flapWindow })
		f[name] = recent[max(0, len(recent)-flapLimit):]
		switch len(f[name]) {
		case 0:
			delete(f, name)
		case flapLimit:
			problems = append(problems, fmt.Sprintf(externalids.FlappingUplink, name))
		}
	}
	return problems
}
