package vswitch

import (
	"fmt"
	"strconv"

	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// fence keeps former leaders from writing. The root row of a database holds the
// generation of the leader that may write; every transaction waits for it, at once and
// in vain if a newer leader has put its own there.
type fence struct {
	cluster    string
	generation uint64
}

func (f fence) text() string { return strconv.FormatUint(f.generation, 10) }

// standing is what the root row says about a leader.
type standing int

const (
	// fenceHeld: the leader may write.
	fenceHeld standing = iota
	// fenceFree: the leader may take the fence.
	fenceFree
	// fenceLost: a newer leader has it.
	fenceLost
	// fenceForeign: the host belongs to another cluster.
	fenceForeign
)

// standing also returns why the leader may not write.
func (f fence) standing(root *ovsdb.Record) (standing, string) {
	owner, _ := root.Key("external_ids", keyCluster)
	former, _ := root.Key("external_ids", keyFormer)
	text, _ := root.Key("external_ids", keyTerm)
	if owner != "" && owner != f.cluster {
		return fenceForeign, fmt.Sprintf("the host belongs to the kvnet cluster %s. If that cluster no longer exists, run kvnet adopt", owner)
	}
	if owner == "" && former != f.cluster {
		return fenceFree, ""
	}
	switch g := generationOf(root); {
	case g > f.generation:
		return fenceLost, fmt.Sprintf("a newer leader, of generation %d, manages the host", g)
	case owner == "" || text != f.text():
		return fenceFree, ""
	}
	return fenceHeld, ""
}

// generationOf returns the generation in the fence. A text that somebody has written by hand counts as none.
func generationOf(root *ovsdb.Record) uint64 {
	text, _ := root.Key("external_ids", keyTerm)
	g, _ := strconv.ParseUint(text, 10, 64)
	return g
}

// adopt is take for the host of another cluster. That cluster's rows become this one's, so that it can delete them.
func (f fence) adopt(root *ovsdb.Record) []ovsdb.Operation {
	owner, _ := root.Key("external_ids", keyCluster)
	ops := f.take(root)
	mark := []ovsdb.Mutation{{Column: "external_ids", Mutator: "delete", Value: ovsdb.Of(keyCluster)}, insertIDs(map[string]string{keyCluster: f.cluster})}
	for _, table := range []string{tableBridge, tablePort, tableInterface, tableController, tableFlowTable} {
		ops = append(ops, ovsdb.Mutate(table, mark, includes(map[string]string{keyCluster: owner})))
	}
	return ops
}

// wait begins each transaction.
func (f fence) wait() ovsdb.Operation {
	return ovsdb.WaitForAny(tableRoot, includes(map[string]string{keyTerm: f.text()}))
}

func includes(ids map[string]string) ovsdb.Condition {
	return ovsdb.Condition{Column: "external_ids", Function: "includes", Value: ovsdb.StringMap(ids)}
}

func insertIDs(ids map[string]string) ovsdb.Mutation {
	return ovsdb.Mutation{Column: "external_ids", Mutator: "insert", Value: ovsdb.StringMap(ids)}
}

// take puts this leader's generation into the root row, if that still says what it
// said when standing was open. Of two leaders that do so at a time one fails and looks
// again.
func (f fence) take(root *ovsdb.Record) []ovsdb.Operation {
	own := map[string]string{keyCluster: f.cluster, keyTerm: f.text(), externalids.MACTerm: f.text()}
	there := map[string]string{}
	for _, key := range []string{keyCluster, keyFormer, keyTerm} {
		if v, ok := root.Key("external_ids", key); ok {
			there[key] = v
		}
	}
	if _, ok := there[keyTerm]; !ok {
		// There is nothing to wait for. But an insert doesn't replace a key, so the fence
		// is this leader's only if nobody else was faster.
		return []ovsdb.Operation{
			ovsdb.Mutate(tableRoot, []ovsdb.Mutation{{Column: "external_ids", Mutator: "delete", Value: ovsdb.Of(externalids.MACTerm)}, insertIDs(own)}),
			ovsdb.WaitForAny(tableRoot, includes(own)),
		}
	}
	return []ovsdb.Operation{
		ovsdb.WaitForAny(tableRoot, includes(there)),
		ovsdb.Mutate(tableRoot, []ovsdb.Mutation{
			{Column: "external_ids", Mutator: "delete", Value: ovsdb.Of(keyCluster, keyFormer, keyTerm, externalids.MACTerm)}, insertIDs(own)}),
	}
}

// leave gives up the host, of which kvnet wants nothing any more. The generation
// stays, so that a former leader of the cluster doesn't begin again.
func (f fence) leave() ovsdb.Operation {
	return ovsdb.Mutate(tableRoot, []ovsdb.Mutation{
		{Column: "external_ids", Mutator: "delete", Value: ovsdb.Of(keyCluster, externalids.MACTerm)},
		insertIDs(map[string]string{keyFormer: f.cluster})})
}
