package state

import (
	"math/rand/v2"
	"testing"
)

// BenchmarkRelink replaces the reads of one function among a million recorded reads.
func BenchmarkRelink(b *testing.B) {
	g := newGraph()
	random := rand.New(rand.NewPCG(1, 1))
	nodes := make([]node, 100_000)
	relink := func(n *node) {
		reads := make([]read, 10)
		for i := range reads {
			reads[i] = read(random.Uint32()) &^ factRead
		}
		g.link(n, reads)
	}
	for i := range nodes {
		nodes[i].id = uint32(i) | unitBit
		relink(&nodes[i])
	}
	for b.Loop() {
		relink(&nodes[random.IntN(len(nodes))])
	}
}
