package kubernetes

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/probe"
)

// timedNodes notes when the latest ADD began.
type timedNodes struct {
	kubevirt.Nodes
	began time.Time
}

func (n *timedNodes) Add(ctx context.Context, p *kubevirt.Pod, a kubevirt.Attachment) error {
	n.began = time.Now()
	return n.Nodes.Add(ctx, p, a)
}

// BenchmarkFirstPacket measures from the plugin's ADD until a pod has a reply from another worker, and until a VM has its lease.
func BenchmarkFirstPacket(b *testing.B) {
	const samples = 15
	l := startPodBench(b)
	blue := l.newTenant(l.ctx, b, "blue")
	peer := l.runPod("blue", "peer", "w2", "app", podTemplate("web", "app", ""))
	nodes := &timedNodes{Nodes: l.kubevirt.Nodes}
	l.kubevirt.Nodes = nodes
	measure := func(what string, start func(name string) (began time.Time)) {
		var times []time.Duration
		for i := range samples {
			time.Sleep(time.Second / 2) // each is a single change
			times = append(times, time.Since(start(fmt.Sprint(what, i))).Round(time.Millisecond))
		}
		slices.Sort(times)
		b.Logf("%s: median %s, longest %s", what, times[samples/2], times[samples-1])
	}
	measure("pod", func(name string) time.Time {
		p, err := l.createPod("blue", name, "w1", "app", podTemplate("web", "app", ""))
		requireNil(b, err)
		p.net1 = peer.net1
		requireNil(b, p.addSandbox())
		began := time.Now()
		requireNil(b, p.attach())
		requireNil(b, probe.Ping(l.ctx, p.NS, peer.addresses[0]))
		return began
	})
	measure("vm", func(name string) time.Time {
		blue.start(name, "w1")
		return nodes.began
	})
}
