package store

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"kvnet/model"
)

// BenchmarkWriteAmongPorts reports the CPU time of the whole process for a write, until the tables have it. Each round creates,
// changes and deletes a port. A quarter of the site's ports is in its network, and the others are in networks of 50.
func BenchmarkWriteAmongPorts(b *testing.B) {
	for _, wire := range []model.NetworkType{model.NetworkVXLAN, model.NetworkFLAT} {
		for _, ports := range []int{1000, 10_000} {
			b.Run(fmt.Sprintf("%s/%d", wire, ports), func(b *testing.B) {
				f := open(b, quiet(b))
				f.fillSite(wire, ports)
				began, i := cpuTime(b), 0
				for b.Loop() {
					i++
					p := waiting("0", ports+i%1000)
					f.at(f.Create(ctx(b), p))
					f.at(f.Update(ctx(b), model.KindPort, p.Key(), func(o model.Object) (model.Object, error) {
						o.(*model.Port).SecurityGroups = []string{"g"}
						return o, nil
					}))
					f.at(f.Delete(ctx(b), model.KindPort, p.Key()))
				}
				b.ReportMetric(float64((cpuTime(b)-began).Microseconds())/float64(3*b.N), "CPU-µs/write")
			})
		}
	}
}

func (f *fixture) fillSite(first model.NetworkType, ports int) {
	var writes []Write
	for i := 0; i < ports; {
		id, size := fmt.Sprint(i), 50
		n := pool(id, 10_000)
		n.Type, n.SegmentID = model.NetworkVXLAN, fmt.Sprint(i+1)
		if i == 0 {
			n.Type, size = first, ports/4
		}
		writes = append(writes, Write{New: n}, Write{New: &model.Router{Name: id, Internal: []string{id}}})
		for j := range size {
			p := waiting(id, i+j)
			p.IP = netip.AddrFrom4([4]byte{10, 0, byte(1 + j/250), byte(j % 250)})
			writes = append(writes, Write{New: p})
		}
		i += size
	}
	for some := range slices.Chunk(writes, 500) {
		f.at(f.Put(ctx(f.t), some))
	}
}
