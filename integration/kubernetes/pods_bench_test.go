package kubernetes

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/kubevirt"
)

func startPodBench(t testing.TB) podLab {
	ctx := harness.Context(t, 30*time.Minute)
	k := startClusterWith(ctx, t, Config{Servers: 1, Teams: true})
	k.must(t, ctx, "kubectl apply -f ../../deploy/examples/provider-network.yaml")
	return k.attachPods(ctx, t)
}

// inParallel calls a function n times, at most four at a time.
func inParallel(n int, f func(i int) error) error {
	var group errgroup.Group
	group.SetLimit(4)
	for i := range n {
		group.Go(func() error { return f(i) })
	}
	return group.Wait()
}

func BenchmarkPodsHeap(b *testing.B) {
	const pods = 10_000
	l := startPodBench(b)
	l.newTenant(l.ctx, b, "blue")
	s := l.Servers[0]
	// A pod that gets its port shows that the server has read all earlier ones.
	heapAfter := func(marker string) float64 {
		l.runPod("blue", marker, "w1", "app", podTemplate("web", "app", ""))
		least := math.Inf(1)
		for range 5 {
			_, _, err := s.Do(l.ctx, "POST", "/kvnet/v1/profiles/heap", nil) // which collects garbage
			requireNil(b, err)
			heap, _, err := s.Metric(l.ctx, "go_memstats_heap_alloc_bytes")
			requireNil(b, err)
			least = min(least, heap)
		}
		return least / (1 << 20)
	}
	before := heapAfter("first")
	requireNil(b, inParallel(pods, func(i int) error {
		_, err := l.createPod("blue", fmt.Sprint("other-", i), "w1", "", podTemplate("web", "", ""))
		return err
	}))
	watched := heapAfter("second")
	requireNil(b, errors.Join(s.Stop(), s.Start(l.ctx)))
	b.Logf("heap: %.1f MiB without pods, %.1f MiB after watching %d, %.1f MiB after listing them", before, watched, pods, heapAfter("third"))
}

// BenchmarkPodsBesideANewVM measures from the creation of a VM until its lease.
func BenchmarkPodsBesideANewVM(b *testing.B) {
	const jobs = 200
	l := startPodBench(b)
	blue := l.newTenant(l.ctx, b, "blue")
	l.newTenant(l.ctx, b, "red")
	for _, node := range l.Workers {
		l.runPod("red", node, node, "app", podTemplate("web", "app", ""))
		blue.start(node, node)
	}
	measure := func(phase string, more func(done int) bool) {
		var times []time.Duration
		for i := 0; i == 0 || more(i); i++ {
			began := time.Now()
			vm, _ := blue.start(fmt.Sprint(phase, i), "w1")
			times = append(times, time.Since(began).Round(time.Millisecond))
			blue.run(vm.Stop())
		}
		slices.Sort(times)
		b.Logf("%s: %d VMs, median %s, longest %s", phase, len(times), times[len(times)/2], times[len(times)-1])
	}
	quiet := func(done int) bool { return done < 11 }
	measure("before", quiet)
	cpu := func() float64 {
		seconds, _, err := l.Servers[0].Metric(l.ctx, "process_cpu_seconds_total")
		requireNil(b, err)
		return seconds
	}
	besideJobs := func(phase string, start func(*labPod) error) {
		began := time.Now()
		before := cpu()
		ended := make(chan error, 1)
		go func() {
			ended <- inParallel(jobs, func(i int) error {
				p, err := l.createPod("red", fmt.Sprint(phase, i), l.Workers[i%2], "app", podTemplate("web", "app", ""))
				if err != nil {
					return err
				}
				return errors.Join(start(p), p.complete())
			})
		}()
		measure(phase, func(int) bool { return len(ended) == 0 })
		requireNil(b, <-ended)
		b.Logf("%s: %d Jobs in %s, with %.1f s of the server's CPU", phase, jobs, time.Since(began).Round(time.Second), cpu()-before)
	}
	var profiling sync.WaitGroup
	profiling.Go(func() { saveProfile(l.ctx, b, l.Servers[0].Server, "jobs") })
	besideJobs("attached", (*labPod).start)
	profiling.Wait()
	// All nodes share this machine. Jobs whose interfaces get no port show what that alone costs.
	besideJobs("unattached", func(p *labPod) error {
		p.net1 = kubevirt.Attachment{Interface: "net1", Config: "{}"}
		return errors.Join(p.addSandbox(), p.attach(), p.setStatus("Running", "True"))
	})
	measure("after", quiet)
}
