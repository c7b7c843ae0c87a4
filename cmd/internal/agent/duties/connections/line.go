package connections

import (
	"net/netip"
	"time"

	"kvnet/internal/connlog"
)

// The types in this file are the format of the log. Fields may be added, and none may change.

// subject names a port.
type subject struct {
	Namespace string `json:"namespace,omitempty"`
	VM        string `json:"vm,omitempty"`
	Network   string `json:"network,omitempty"`
	MAC       string `json:"mac,omitempty"`
}

func subjectOf(mac string, p connlog.Port) subject {
	return subject{Namespace: p.Namespace, VM: p.VM, Network: p.NetworkID, MAC: mac}
}

// line is a connection. Its source has opened it.
type line struct {
	Time time.Time `json:"time"`
	connlog.Decision
	Direction connlog.Direction `json:"direction"`
	subject
	Protocol        string     `json:"protocol"`
	Source          netip.Addr `json:"source"`
	SourcePort      uint16     `json:"sourcePort,omitempty"`
	Destination     netip.Addr `json:"destination"`
	DestinationPort uint16     `json:"destinationPort,omitempty"`
	PeerName        string     `json:"peerName,omitempty"`
}

func (l *line) peer() netip.Addr {
	if l.Direction == connlog.Ingress {
		return l.Source
	}
	return l.Destination
}

func (l *line) summary() connlog.Connection {
	return connlog.Connection{
		Time: l.Time, Verdict: l.Verdict, Direction: l.Direction, Protocol: l.Protocol,
		Peer: l.peer(), PeerName: l.PeerName, Port: l.DestinationPort, Group: l.Group, Policy: l.Policy,
	}
}

// reason says why lines were lost. It is a label of a metric.
type reason string

const (
	overRate      reason = "rate"
	switchQueue   reason = "switch"
	unknownSource reason = "unknown"
	slowOutput    reason = "output"
	atHandover    reason = "migration"
)

// loss is why lines were lost, and whose, if that is known.
type loss struct {
	Reason reason `json:"reason"`
	subject
}

// lossLine counts the lines that were lost since the last one with that loss.
type lossLine struct {
	Time time.Time `json:"time"`
	Lost uint64    `json:"lost"`
	loss
}
