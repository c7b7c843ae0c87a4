package api

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"time"

	"kvnet/model"
)

// TraceQuery describes the packet to trace.
type TraceQuery struct {
	From, To         string
	Protocol         string // one of the protocols of package model
	Port, SourcePort uint16 // 0 for ICMP; kvnet chooses a source port that is 0
	Live             bool
	// Family selects the addresses of ends that are given by name. An IPv6 address at either end implies IPv6.
	Family model.Family
}

// CutKind splits a destination such as floating-ip:shop. The kind is empty if it has none.
func CutKind(destination string) (model.Kind, string) {
	for _, kind := range []model.Kind{model.KindLoadBalancer, model.KindFloatingIP, model.KindRouter} {
		if name, ok := strings.CutPrefix(destination, string(kind)+":"); ok {
			return kind, name
		}
	}
	return "", destination
}

// Trace is the path of a packet, and that of its reply.
type Trace struct {
	// Whether the packet arrives, and its reply too. For a load balancer: via every member.
	Works   bool `json:"works" validate:"required"`
	Request Way  `json:"request" validate:"required"`
	// The reply. It is absent if the request does not arrive, or if a switch replies to it.
	Answer *Way `json:"answer,omitempty"`
	// Assumptions of the trace, and problems on the path.
	Notes []string `json:"notes,omitempty"`
	// How far a real packet got, and where the installed rules differ from the desired ones.
	Live []string `json:"live,omitempty"`
	// The nodes on the path whose switches do not respond. The trace shows what their rules would do.
	Unreachable []string `json:"unreachable,omitempty" example:"w2"`
	// Whether the path is in a plain network, which has no live test.
	Plain bool `json:"plain,omitempty"`
} // @name Trace

// Way is the path of one packet.
type Way struct {
	Sender string `json:"sender" validate:"required" example:"VM vm1"`
	Packet string `json:"packet" validate:"required" example:"TCP 10.0.0.5:40000 > 203.0.113.5:443"`
	Steps  []Step `json:"steps,omitempty"`
	// Whether the packet reaches its receiver, or leaves kvnet's switches towards it.
	Arrives bool `json:"arrives" validate:"required"`
	// Where the path ends, and why.
	End string `json:"end" validate:"required" example:"dropped on w1, table 71 (ingress groups): no rule of security group web lets TCP 81 in"`
	// The source and the destination that the packet has at the end.
	Source      string `json:"source" validate:"required" example:"172.16.0.100:40000"`
	Destination string `json:"destination" validate:"required" example:"203.0.113.5:443"`
	// Whether the sender is a VM.
	FromVM bool `json:"fromVm,omitempty"`
	// The router for which a switch replies to a ping. The path then ends with that reply.
	Responder *Link `json:"responder,omitempty"`
} // @name Way

// Step is a lookup in a table, or a hop to the next bridge.
type Step struct {
	Node   string `json:"node" validate:"required" example:"gw1"`
	Bridge string `json:"bridge" validate:"required" example:"br-int"`
	// It is absent for a hop.
	Table *uint8 `json:"table,omitempty" example:"31"`
	Owner string `json:"owner,omitempty" example:"snat/r1"`
	// The rule in ovs-ofctl syntax.
	Rule string `json:"rule,omitempty"`
	Does string `json:"does" validate:"required" example:"changes the source to 172.16.0.100:40000"`
	// The step only leads to the next table.
	Minor bool `json:"minor,omitempty"`
	// The tunnel, physical network or port that a hop takes.
	Via string `json:"via,omitempty" example:"VXLAN tunnel 100"`
} // @name Step

// The severities of findings.
const (
	SeverityProblem = "problem" // traffic or kvnet is harmed now
	SeverityWarning = "warning" // it may be, or will be
	SeveritySkipped = "skipped" // something could not be checked
)

// Checkup is the result of a look at what usually goes wrong.
type Checkup struct {
	// When the checks ended, by the clock of the server.
	Time     time.Time `json:"time" validate:"required" format:"date-time"`
	Findings []Finding `json:"findings" validate:"required"`
	// How many working nodes have no agent to report their conntrack tables.
	NodesWithoutAgent int `json:"nodesWithoutAgent,omitempty"`
	// The cluster's step of tunnel encryption. It is absent while that is off.
	EncryptionStep string `json:"encryptionStep,omitempty" enums:"receive,send,require"`
} // @name Checkup

// Sort puts the worst findings first, and drops those that are there twice.
func (c *Checkup) Sort() {
	order := []string{SeverityProblem, SeverityWarning, SeveritySkipped}
	slices.SortFunc(c.Findings, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(slices.Index(order, a.Severity), slices.Index(order, b.Severity)),
			cmp.Compare(a.Check, b.Check), cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Found, b.Found))
	})
	c.Findings = slices.CompactFunc(c.Findings, func(a, b Finding) bool { return reflect.DeepEqual(a, b) })
}

// Readiness says whether an object works. The conditions Ready and Degraded in Kubernetes say the same.
type Readiness struct {
	// Whether it does what it is for, if only in part.
	Ready bool `json:"ready" validate:"required"`
	// Whether a part of it does not work.
	Degraded bool `json:"degraded,omitempty"`
	// The main reason why it is not ready, or is degraded.
	Reason string `json:"reason,omitempty" example:"waits for a healthy member"`
} // @name Readiness

// String returns the state and its reason.
func (r Readiness) String() string {
	switch {
	case !r.Ready:
		return "not ready: " + r.Reason
	case r.Degraded:
		return "degraded: " + r.Reason
	}
	return "ready"
}

// Finding is one cause of trouble, with its effects and its remedy.
type Finding struct {
	Severity string `json:"severity" validate:"required" enums:"problem,warning,skipped"`
	Check    string `json:"check" validate:"required" example:"fail-mode"`
	Subject  string `json:"subject" validate:"required" example:"br-int of w1"`
	Found    string `json:"found" validate:"required" example:"the bridge is in standalone mode"`
	Cure     string `json:"cure" validate:"required" example:"on w1: ovs-vsctl set-fail-mode br-int secure"`
	// What does not work, or is at risk, because of it.
	Affects string `json:"affects,omitempty" example:"VM web1, VM web2"`
	// What kvnet has done about it.
	Action string `json:"action,omitempty" example:"router edge moved to gw2"`
	// The kind of the subject, if that is a stored object.
	Kind model.Kind `json:"kind,omitempty" swaggertype:"string" example:"node"`
	// The key of that object.
	Key string `json:"key,omitempty" example:"w1"`
	// The other objects that found and affects name.
	Links []Link `json:"links,omitempty"`
} // @name Finding

// SentenceFor says what a finding means for an object that it concerns.
func (f Finding) SentenceFor(o model.Ref) string {
	if f.Kind == o.Kind && f.Key == o.Key {
		return f.Found
	}
	return f.Subject + ": " + f.Found
}

// Link says which stored object a part of a text stands for.
type Link struct {
	Text string     `json:"text" validate:"required" example:"VM web1"`
	Kind model.Kind `json:"kind" validate:"required" swaggertype:"string" example:"port"`
	Key  string     `json:"key" validate:"required" example:"fa:16:3e:00:00:01"`
} // @name Link

// LinkTo returns a link to an object.
func LinkTo(o model.Ref, text string) Link { return Link{Text: text, Kind: o.Kind, Key: o.Key} }

// Detail is a named value, for people.
type Detail struct {
	Name  string `json:"name" validate:"required" example:"gateway"`
	Value string `json:"value" validate:"required" example:"gw1"`
	// The parts of value, in the status of an object.
	List *DetailList `json:"list,omitempty"`
	// The objects that name and value stand for, in their order.
	Links []Link `json:"links,omitempty"`
} // @name Detail

// DetailList has the first values of a Detail, and counts the rest.
type DetailList struct {
	Items   []string `json:"items,omitempty" example:"gw1"`
	Omitted int      `json:"omitted,omitempty"`
} // @name DetailList

// PastEvent is an event that a server still holds.
type PastEvent struct {
	// When the server learned of it.
	Time     time.Time  `json:"time" validate:"required" format:"date-time"`
	Revision int64      `json:"revision" validate:"required"`
	Event    string     `json:"event" validate:"required" example:"KUBEVIRT_ROUTER_UPDATED"`
	Kind     model.Kind `json:"kind" validate:"required" swaggertype:"string" example:"router"`
	Key      string     `json:"key" validate:"required" example:"edge"`
	// What happened to the object. It is absent for RESYNC.
	Type string `json:"type,omitempty" enums:"created,updated,deleted"`
	// The VM of a port.
	VM string `json:"vm,omitempty" example:"blue/web-1"`
	// The fields that an update has changed.
	Changes []FieldChange `json:"changes,omitempty"`
	// The object before and after; absent where there is none.
	Old json.RawMessage `json:"old,omitempty" swaggertype:"object"`
	New json.RawMessage `json:"new,omitempty" swaggertype:"object"`
	// The account that made the change, if it sent its request to the server that responds.
	Account string `json:"account,omitempty" example:"onos"`
} // @name PastEvent

// Internals is what a maintainer wants to know of one server.
type Internals struct {
	Name    string `json:"name" validate:"required"`
	Version string `json:"version" validate:"required"`
	// The server's settings. Secrets appear only as file names.
	Settings []Detail `json:"settings,omitempty"`
	// The end of the log.
	Log        string `json:"log" validate:"required"`
	Metrics    string `json:"metrics" validate:"required"`
	Goroutines string `json:"goroutines" validate:"required"`
} // @name Internals
