package kubernetes

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
)

// Three namespaces create, edit and delete definitions and VMs of one name, and refer to each other's.
func TestNoSequenceOfChangesMovesAPortOrGivesAnAddressTwice(t *testing.T) {
	seeds := uint64(20)
	if testing.Short() {
		seeds = 4
	}
	for seed := range seeds {
		c := newCluster(t)
		random := rand.New(rand.NewPCG(seed, 0))
		joined := map[int64]string{} // the owner of the network that a port joined, by the port's creation
		for step := range 100 {
			change := c.changeAtRandom(t, random)
			db := c.db.Snapshot()
			n, used := db.Network("app"), map[netip.Addr]bool{}
			for p := range db.Ports() {
				if used[p.IP] {
					t.Fatalf("seed %d, step %d, %s: two ports have %s", seed, step, change, p.IP)
				}
				used[p.IP] = true
				if n == nil {
					continue
				}
				if owner, known := joined[p.Created]; known && owner != n.Origin.Namespace {
					t.Fatalf("seed %d, step %d, %s: the port of %s went from the network of %s to that of %s", seed, step, change, p.QualifiedVMName(), owner, n.Origin.Namespace)
				}
				joined[p.Created] = n.Origin.Namespace
			}
		}
		if len(joined) == 0 {
			t.Errorf("seed %d made no %s", seed, model.KindPort)
		}
	}
}

// changeAtRandom applies or deletes one object, and says which.
func (c *cluster) changeAtRandom(t *testing.T, random *rand.Rand) string {
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	teams := []string{"blue", "green", "red"}
	namespace := pick(teams...)
	var o *source.Object
	switch random.IntN(5) {
	case 0:
		o = plainCopy(t, namespace)
	case 1, 2:
		o = appIn(t, namespace, 1+random.IntN(2), pick("", `,"sharedWith":["*"]`, `,"sharedWith":["green"]`, ",typo"))
	default:
		o = webIn(t, namespace, pick("app", pick(teams...)+"/app"), 1+random.IntN(4), pick("", askingFor("10.1.0.11"), askingFor("10.1.0.12"), "interfaces: typo"))
	}
	if random.IntN(3) == 0 {
		c.delete(o)
		return fmt.Sprint("delete ", o)
	}
	c.apply(o)
	return fmt.Sprint("apply ", o)
}
