package connections

import (
	"net/netip"
	"time"

	"kvnet/model/connlog"
)

// The types in this file are the format of the log. Fields may be added, and none may change.

// subject names a port.
type subject connlog.PortName

func subjectOf(mac string, p connlog.Port) subject {
	return subject{Namespace: p.Namespace, VM: p.VM, Network: p.NetworkID, MAC: mac}
}

// line is a connection. Its source has opened it. A gateway's line only adds the public address, and has no decision.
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
	PublicAddress   netip.Addr `json:"publicAddress,omitzero"`
	PublicPort      uint16     `json:"publicPort,omitempty"`
}

// newLine returns the line of a connection that the port has opened.
func newLine(at time.Time, s subject, t tuple) *line {
	return &line{
		Time: at.UTC(), Direction: connlog.Egress, subject: s, Protocol: t.protocolName(),
		Source: t.source.Addr(), SourcePort: t.source.Port(), Destination: t.destination.Addr(), DestinationPort: t.destination.Port(),
	}
}

// addFloatingIP sets the public address, if the connection passes a floating IP.
func (l *line) addFloatingIP(all []connlog.FloatingIP) {
	own := netip.AddrPortFrom(l.Source, l.SourcePort)
	if l.Direction == connlog.Ingress {
		own = netip.AddrPortFrom(l.Destination, l.DestinationPort)
	}
	for _, f := range all {
		if f.Fixed == own.Addr() && l.Verdict != connlog.Deny && f.Translates(l.Direction, l.peer()) {
			l.PublicAddress = f.Public
			l.PublicPort = own.Port()
		}
	}
}

// unwritten is the loss of a line that the output has not taken.
func (l *line) unwritten() loss {
	if l.Verdict == "" {
		return loss{ofSNAT, l.subject}
	}
	return loss{slowOutput, l.subject}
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
		Peer: l.peer(), PeerName: l.PeerName, Port: l.DestinationPort, Group: l.Group, Policy: l.Policy, Selector: l.Selector,
	}
}

// reason says why lines were lost. It is a label of a metric.
type reason string

const (
	overRate      reason = "rate"
	overAuditRate reason = "audit"
	restarted     reason = "restart"
	ofSNAT        reason = "snat"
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
	gap
}

// gap is a loss as the output keeps it. One of unknown size counts as one line, because readers know these lines by their number.
type gap struct {
	loss
	Uncounted bool `json:"uncounted,omitempty"`
}
