// Package migration keeps packets from a migration target's conntrack until the VM runs there.
//
// The target gets a copy of all that is sent to the VM, but none of its responses. An entry from a SYN would stay in
// SYN_SENT, and Linux would find the connection's packets invalid after the handover. Without the SYN, conntrack
// picks the connection up from a later packet, as it does for those that are older than the migration.
package migration

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// Both are above all other rules for one port, and below that which restores the MAC of a combined node's router.
const (
	priorityLookUp = flow.PriorityException + 50 + iota
	priorityDrop
)

// Waits reports whether an attachment is a target that gets no frames until its VM has sent RARP.
func Waits(a handlers.Attachment) bool { return a.Target && !a.Learning }

// Learn returns the actions for that RARP. They end DropWhileWaiting on their bridge.
func Learn(port model.MAC) []flow.Action {
	subject := handlers.SubjectOf(port)
	return []flow.Action{subject.Load(), flow.LearnFlag{Table: flow.TableRunning, Cookie: max(uint64(subject), 1)}}
}

// DropWhileWaiting drops some packets in a table of a bridge, until the port's VM runs there. Their drafts start from bridge.
func DropWhileWaiting(bridge rule.Draft, port model.MAC, table uint8, packets ...rule.Draft) {
	lookUp := []flow.Action{handlers.SubjectOf(port).Load(), reg.NotMigrated.Load(), act.Resubmit(flow.TableRunning), act.Resubmit(table)}
	bridge.In(table, priorityDrop).If(reg.NotMigrated).Drop()
	for _, d := range packets {
		d.In(table, priorityLookUp).If(reg.MaybeMigrated).Do(lookUp...)
	}
}
