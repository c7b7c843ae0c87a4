// Package flow describes what must be on a switch (rules, groups, buckets) as
// plain values, with canonical text in the grammar of ovs-ofctl both ways.
//
// Ports are named, not numbered: southbound/reconcile fills in the number of the
// switch at hand.
//
// Each field is a row of fieldTable and each action a row of actionTable. Text, validation,
// overlap, tracing and the OpenFlow encoding all follow from those rows.
// Messages and sessions belong to southbound/openflow.
package flow
