// Package duty says what a part of the agent is, and runs a table of them. It owns their status and the host report.
package duty

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus/promauto"

	"kvnet/agent/host/ovs"
	"kvnet/agent/statedir"
	"kvnet/agentapi"
	"kvnet/handlers/dns/localdns"
	"kvnet/southbound/ovsdb"
)

// Duty is the only writer of some links, tables, keys or files of a host. One that is turned off stays in the table, and
// removes what it has made. Its constructor registers its metrics, does no I/O, and returns a pointer.
type Duty interface {
	// Info is constant.
	Info() Info
	// Apply makes the host match in. A second call changes nothing, and an unknown input removes nothing.
	Apply(ctx context.Context, in Input) Result
	// Cleanup removes what any agent has made, apart from Info's keys and files. It needs no earlier Apply, and no server.
	Cleanup(ctx context.Context, removed func(what string)) error
}

// Runner is a Duty that also serves packets, requests or probes.
type Runner interface {
	// Run works beside Apply until ctx ends, and removes nothing then. wake starts another round of the duty's loop.
	Run(ctx context.Context, wake func())
}

// NoCleanup is embedded by a Duty that leaves only keys and files.
type NoCleanup struct{}

// Cleanup implements Duty.
func (NoCleanup) Cleanup(context.Context, func(string)) error { return nil }

// Env is what every duty may use.
type Env struct {
	Log     *slog.Logger
	Status  *Status
	Metrics promauto.Factory
	State   statedir.Dir
	// RunDir has the sockets of Open vSwitch.
	RunDir   string
	Database *ovs.Database
}

// Info names what a duty owns.
type Info struct {
	Tasks []Task
	// Keys are in the host report, and Files in the state directory.
	Keys, Files []string
	// Protects says that traffic needs the duty, so it is cleaned up after the bridges.
	Protects bool
}

// Task is a part of a duty that fails on its own.
type Task struct {
	// Name is the label of a metric.
	Name string
	// Goal completes the sentence "the agent can't …".
	Goal      string
	Readiness Readiness
}

// Result returns the result of a duty that has run only this task.
func (t Task) Result(err error) Result { return Result{Errors: map[Task]error{t: err}} }

// Readiness says what a ready agent needs of a task.
type Readiness int

// The demands on a task's last attempt.
const (
	MayFail Readiness = iota
	MustNotTimeOut
	MustPass
)

// Input is what the agent knows. Duties only read it.
type Input struct {
	// Credentials and Settings are nil while they are unknown.
	Credentials *statedir.Credentials
	Settings    *agentapi.Settings
	// SettingsAsOf is when the last request began that a server has answered with these Settings. It is zero for stored ones.
	SettingsAsOf time.Time
	Stream       Stream
	// OVSDB also has an error if Open vSwitch is another CNI's.
	OVSDB ovs.Snapshot
}

// Enrolled reports whether the credentials and the settings are known.
func (in Input) Enrolled() bool { return in.Credentials != nil && in.Settings != nil }

// IsNode reports whether the host is known to be a node of kvnet.
func (in Input) IsNode() bool { return in.Enrolled() && in.Settings.ManagementIP.IsValid() }

// Stream is the sum of the lines of agentapi.NamesPath.
type Stream struct {
	// Names is too large to copy, so later lines change it in place.
	Names *localdns.Directory
	// Bridges are those on which the agent answers DNS queries.
	Bridges []string
	agentapi.Sections
	// Stale says that no server streams now.
	Stale bool
}

// Result is the outcome of an Apply.
type Result struct {
	// Errors has nil for a task that has passed. A task without an entry keeps its status.
	Errors map[Task]error
	// Report has "" for a key to delete. A key without an entry stays as it is. Values are coarse, because each change is
	// a write to the database and wakes the leader.
	Report map[string]string
	// Problems are sentences for the host report. They replace the duty's former ones.
	Problems []string
	// Operations are committed together with the loop's report. Committed is called afterwards, unless it is nil.
	Operations []ovsdb.Operation
	Committed  func()
}
