package kubernetes

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"go.yaml.in/yaml/v4"
	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"kvnet/integration/harness"
	"kvnet/integration/internal/ratios"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/server"
	"kvnet/northbound/api"
)

var profiles = flag.String("profiles", "", "the directory in which benchmarks save the server's CPU profiles")

const (
	takeoverVMs    = 5000
	takeoverTeams  = 10
	takeoverNewVMs = 3
	// A server that uses less than restingShare of a core for restingTime has finished its work.
	restingShare = 0.08
	restingTime  = 3 * time.Second
)

// takeoverBench has three servers without switches.
type takeoverBench struct {
	*world
	client  kubevirt.API
	servers []*server.Server
	vms     int
}

func BenchmarkTakeover(b *testing.B) {
	bench := newTakeoverBench(b)
	bench.createTeams()
	bench.createVMs(takeoverVMs)
	binary, err := server.Binary()
	bench.check(err)
	b.Logf("a takeover with %d VMs:\n%s", takeoverVMs, ratios.Compare(binary, server.EarlierBinary(), bench.measure))
}

func newTakeoverBench(t testing.TB) *takeoverBench {
	w, kubeconfig := newWorldWithoutKvnet(harness.Context(t, time.Hour), t, true)
	b := &takeoverBench{world: w}
	simulator, err := w.api.simulator(w.ctx, nil)
	b.check(err)
	b.client = simulator.API
	key := filepath.Join(t.TempDir(), "gossip.key")
	b.check(testbed.WriteKey(key))
	for i := range 3 {
		s, err := server.New(server.Config{
			Dir: t.TempDir(), Name: fmt.Sprint("s", i+1), SecurityGroups: server.Default,
			Args: []string{"--kubeconfig", kubeconfig, trustAllNamespaces, "--gossip-key-file", key, "--advertise", "127.0.0.1"},
			Env:  []string{"GOGC=", "GOMEMLIMIT=1740MiB"}, // as in the chart's 2 GiB
		})
		b.check(err)
		if i > 0 {
			s.Args = append(s.Args, "--join", b.servers[0].Gossip)
		}
		t.Cleanup(func() { b.check(s.Kill()) })
		b.servers = append(b.servers, s)
	}
	return b
}

func (b *takeoverBench) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *takeoverBench) createTeams() {
	b.sh("kubectl delete validatingadmissionpolicybinding kvnet-allocated") // it only slows the first annotation of each VM
	for i := range takeoverTeams {
		b.sh(fmt.Sprintf("kubectl create namespace t%d; sed 's,/24,/16,; s/web-1/web-%[1]d/' ../../deploy/examples/team.yaml | kubectl create --validate=false -n t%[1]d -f -", i))
	}
	// Without switches no check succeeds, so each member would be checked every second.
	b.sh("kubectl annotate service -A --field-selector metadata.name=web kvnet.io/health-check=false")
}

// createVMs adds running VMs to the teams in turn.
func (b *takeoverBench) createVMs(count int) {
	var group errgroup.Group
	group.SetLimit(8)
	for n := b.vms; n < b.vms+count; n++ {
		create := func(resource schema.GroupVersionResource, manifest string) error {
			var o kubevirt.Object
			if err := yaml.Unmarshal([]byte(manifest), &o); err != nil {
				return err
			}
			_, err := b.client.Create(b.ctx, kubevirt.Ref{Resource: resource, Namespace: fmt.Sprint("t", n%takeoverTeams)}, o)
			return err
		}
		machine, instance := machineAndInstance(n, "app", "")
		group.Go(func() error {
			return errors.Join(create(kubevirt.Machines, machine), create(kubevirt.Instances, instance))
		})
	}
	b.check(group.Wait())
	b.vms += count
}

// start runs the cluster with a binary, and waits until it has nothing to do.
func (b *takeoverBench) start(binary string) {
	for _, s := range b.servers {
		b.check(s.Kill())
	}
	for _, s := range b.servers {
		s.Binary = binary
		b.check(s.Launch())
	}
	for _, s := range b.servers {
		b.check(s.WaitReady(b.ctx))
	}
	harness.Eventually(b.t, limit, "three voters", func() error {
		var cluster struct{ Members []api.Member }
		err := b.servers[0].Read(b.ctx, "/kvnet/v1/members", &cluster)
		if voters := slices.DeleteFunc(cluster.Members, func(m api.Member) bool { return !m.Voter }); len(voters) < len(b.servers) {
			return errors.Join(err, fmt.Errorf("%d servers vote", len(voters)))
		}
		return err
	})
	b.createVMs(1)
	b.awaitLastVMs(b.servers[0], 1) // so the leader has read Kubernetes
	for before := -1.0; ; {
		for _, s := range b.servers {
			b.awaitRest(s)
		}
		writes, _ := b.apiWrites()
		if writes == before {
			return
		}
		before = writes
	}
}

func (b *takeoverBench) leader() (leader *server.Server) {
	harness.Eventually(b.t, limit, "a leader", func() error {
		for _, leader = range b.servers {
			if leading, _, err := leader.Metric(b.ctx, "kvnet_leading"); err == nil && leading == 1 {
				return nil
			}
		}
		return errors.New("no server leads")
	})
	return leader
}

// awaitLastVMs waits for the ports of the VMs that were created last.
func (b *takeoverBench) awaitLastVMs(s *server.Server, count int) {
	for n := b.vms - count; n < b.vms; n++ {
		harness.Eventually(b.t, 10*time.Minute, "the port of a new VM", func() error {
			return s.Read(b.ctx, fmt.Sprintf("%s/port/02:00:00:00:%02x:%02x", networking, n>>8, n&0xff), new(any))
		})
	}
}

// cpuReading is the CPU time of a server at one moment.
type cpuReading struct {
	at      time.Time
	seconds float64
}

func (b *takeoverBench) readCPU(s *server.Server) cpuReading {
	process, err := procfs.NewProc(s.PID())
	b.check(err)
	stat, err := process.Stat()
	b.check(err)
	return cpuReading{time.Now(), stat.CPUTime()}
}

// awaitRest returns the reading at which a server began to rest.
func (b *takeoverBench) awaitRest(s *server.Server) cpuReading {
	const steps = 30
	var readings []cpuReading
	for last := 0; ; last++ {
		b.check(b.ctx.Err())
		readings = append(readings, b.readCPU(s))
		if last >= steps && readings[last].seconds-readings[last-steps].seconds < restingShare*restingTime.Seconds() {
			return readings[last-steps]
		}
		time.Sleep(restingTime / steps)
	}
}

var writeCounter = regexp.MustCompile(`(?m)^apiserver_request_total\{(.*verb="(?:POST|PUT|PATCH|APPLY|DELETE)".*)\} (\S+)$`)

// apiWrites counts the requests that write objects, and those that write events.
func (b *takeoverBench) apiWrites() (objects, events float64) {
	for _, match := range writeCounter.FindAllStringSubmatch(b.sh("kubectl get --raw /metrics"), -1) {
		count, err := strconv.ParseFloat(match[2], 64)
		b.check(err)
		switch labels := match[1]; {
		case strings.Contains(labels, `resource="events"`):
			events += count
		case !strings.Contains(labels, `resource="leases"`): // those are the API server's own
			objects += count
		}
	}
	return objects, events
}

// measure kills the leader of a cluster, and creates VMs at once.
func (b *takeoverBench) measure(name, binary string) []ratios.Figure {
	b.start(binary)
	former := b.leader()
	objectsBefore, eventsBefore := b.apiWrites()
	before := map[*server.Server]cpuReading{}
	for _, s := range b.servers {
		before[s] = b.readCPU(s)
	}
	b.check(former.Kill())
	b.createVMs(takeoverNewVMs)
	leader := b.leader()
	var profiling sync.WaitGroup
	defer profiling.Wait()
	profiling.Go(func() { saveProfile(b.ctx, b.t, leader, name) })
	b.awaitLastVMs(leader, takeoverNewVMs)
	served := b.readCPU(leader)
	rested := b.awaitRest(leader)
	objects, events := b.apiWrites()
	resident, _, err := leader.Metric(b.ctx, "process_resident_memory_bytes")
	b.check(errors.Join(err, leader.CheckLog()))
	began := before[leader]
	return []ratios.Figure{
		{Name: "new VMs: CPU s", Value: served.seconds - began.seconds},
		{Name: "new VMs: wall s", Value: served.at.Sub(began.at).Seconds()},
		{Name: "all: CPU s", Value: rested.seconds - began.seconds},
		{Name: "all: wall s", Value: rested.at.Sub(began.at).Seconds()},
		{Name: "objects written", Value: objects - objectsBefore - 2*takeoverNewVMs}, // without those of createVMs
		{Name: "events written", Value: events - eventsBefore},
		{Name: "resident: MiB", Value: resident / (1 << 20)},
	}
}

// saveProfile takes the profile in parts, because the client's timeout is short.
func saveProfile(ctx context.Context, t testing.TB, s *server.Server, name string) {
	if *profiles == "" {
		return
	}
	for part := range 4 {
		status, profile, err := s.Do(ctx, http.MethodPost, "/kvnet/v1/profiles/cpu?seconds=10", nil)
		if err == nil && status == http.StatusOK {
			err = os.WriteFile(filepath.Join(*profiles, fmt.Sprintf("%s-%d.pprof", name, part)), profile, 0o600)
		}
		if err != nil || status != http.StatusOK {
			t.Errorf("save a profile: status %d, error %v", status, err)
		}
	}
}
