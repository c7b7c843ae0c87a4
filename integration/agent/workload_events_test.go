package agent

import (
	"errors"
	"net/http"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/integration/internal/nic"
	"kvnet/integration/lab"
	"kvnet/integration/server"
)

// copyTime is how long a hypervisor takes to copy a small VM.
const copyTime = 1500 * time.Millisecond

func (vm *workloadVM) otherWorker() string {
	if vm.worker == w1 {
		return w2
	}
	return w1
}

func (s *workloadSite) vmsNamed(names []string) []*workloadVM {
	return slices.DeleteFunc(slices.Clone(s.vms), func(vm *workloadVM) bool { return !slices.Contains(names, vm.Name) })
}

func (s *workloadSite) mobileVMs() []*workloadVM {
	return s.vmsNamed(slices.Concat(s.layout.mobile[:]...))
}

// migrate moves VMs together, each to the other worker.
func (s *workloadSite) migrate(vms ...*workloadVM) {
	s.plugTargets(vms...)
	s.handOver(vms...)
	s.unplugUnused(vms...)
}

func (s *workloadSite) plugTargets(vms ...*workloadVM) {
	for _, vm := range vms {
		_, err := vm.Plug(s.Ctx, s.Node(vm.otherWorker()), lab.BrInt)
		s.NoError(err)
	}
	time.Sleep(copyTime)
}

// handOver lets VMs run on their other worker, and repeats their RARP as QEMU does.
func (s *workloadSite) handOver(vms ...*workloadVM) {
	for _, vm := range vms {
		vm.worker = vm.otherWorker()
		s.NoError(vm.Run(s.Ctx, s.Node(vm.worker)))
	}
	for _, pause := range []time.Duration{50, 150, 250, 350} {
		time.Sleep(pause * time.Millisecond)
		for _, vm := range vms {
			s.NoError(nic.Announce(vm.NS, "to-"+vm.worker, vm.mac))
		}
	}
}

// unplugUnused ends a migration, or aborts one before its handover.
func (s *workloadSite) unplugUnused(vms ...*workloadVM) {
	for _, vm := range vms {
		s.NoError(vm.Unplug(s.Ctx, s.Node(vm.otherWorker())))
	}
	time.Sleep(500 * time.Millisecond)
}

func migrateInTurn(s *workloadSite) {
	for _, group := range s.layout.mobile {
		s.migrate(s.vmsNamed(group)...)
	}
}

func migrateConsumer(s *workloadSite) { s.migrate(s.consumer) }

func migrateWeb(s *workloadSite) { s.migrate(s.web) }

func migrateTogether(s *workloadSite) { s.migrate(s.mobileVMs()...) }

// migrateFromOneWorker is a drain of VMs that talk to each other.
func migrateFromOneWorker(s *workloadSite) {
	if s.web.worker != s.consumer.worker {
		s.migrate(s.web)
	}
	s.migrate(slices.DeleteFunc(slices.Clone(s.vms), func(vm *workloadVM) bool { return vm.worker != s.consumer.worker })...)
}

func migrateAndBack(s *workloadSite) {
	migrateTogether(s)
	migrateTogether(s)
}

// migrateAndKeepSources leaves the old interfaces, like launcher pods that are slow to terminate.
func migrateAndKeepSources(s *workloadSite) {
	s.plugTargets(s.mobileVMs()...)
	s.handOver(s.mobileVMs()...)
	time.Sleep(copyTime)
}

func returnToSources(s *workloadSite) {
	s.handOver(s.mobileVMs()...)
	s.unplugUnused(s.mobileVMs()...)
}

func beginMigrations(s *workloadSite) { s.plugTargets(s.mobileVMs()...) }

func abortMigrations(s *workloadSite) { s.unplugUnused(s.mobileVMs()...) }

func migrateWhileTheLeaderDies(s *workloadSite) {
	s.plugTargets(s.mobileVMs()...)
	s.NoError(s.WaitLeader().Kill())
	s.handOver(s.mobileVMs()...)
	s.unplugUnused(s.mobileVMs()...)
	s.WaitLeader()
}

func (s *workloadSite) gateway() string {
	router, err := s.Router(s.Ctx, "router")
	s.NoError(err)
	return router.Gateway
}

func (s *workloadSite) waitRouterLeaves(gateway string) {
	s.Eventually("the router leaves "+gateway, func() error {
		if s.gateway() == gateway {
			return errors.New("it is still there")
		}
		return nil
	})
}

func unplugGateway(s *workloadSite) {
	s.failedGateway = s.gateway()
	s.NoError(s.Node(s.failedGateway).Unplug(s.Ctx))
	s.waitRouterLeaves(s.failedGateway)
}

func plugGateway(s *workloadSite) {
	s.NoError(s.Node(s.failedGateway).Plug(s.Ctx))
	s.waitManaged()
}

// drainGatewayUnnoticed keeps the broadcasts of five seconds from the upstream router. No traffic helps it to
// relearn the addresses, which may take 30 s. An unplugged gateway would hide a stale ARP entry, because switches flood
// the frames for its MAC.
func drainGatewayUnnoticed(s *workloadSite) {
	fabric, _ := s.SegmentPort(gw1, lab.SegmentExternal)
	const flood = "link set %s type bridge_slave bcast_flood %s"
	port := s.Lab.Host(lab.External).Tap
	s.traffic.Pause()
	time.Sleep(500 * time.Millisecond) // for the last acknowledgments
	s.ip(fabric, flood, port, "off")
	drainGateway(s)
	time.Sleep(4 * time.Second)
	s.ip(fabric, flood, port, "on")
	time.Sleep(27 * time.Second)
	s.traffic.Resume()
}

func drainGateway(s *workloadSite) {
	gateway := s.gateway()
	s.Must(s.Ctx, http.MethodPost, "/kvnet/v1/gateways/"+gateway+"/drain", nil)
	s.waitRouterLeaves(gateway)
	s.settle()
}

// waitManaged waits until a leader has compared all switches with its rules.
func (s *workloadSite) waitManaged() {
	s.waitComplete(s.Nodes()...)
	s.Eventually("all switches connect", func() error {
		time.Sleep(time.Second) // each attempt starts many processes
		return s.allSwitchesConnected(s.Server)
	})
	s.settle()
}

func killServers(s *workloadSite) {
	for _, m := range s.Servers {
		s.NoError(m.Kill())
	}
}

func startServers(s *workloadSite) {
	var starts errgroup.Group // none is ready without a quorum
	for _, m := range s.Servers {
		starts.Go(func() error { return m.Start(s.Ctx) })
	}
	s.NoError(starts.Wait())
	s.waitManaged()
}

func restartServers(s *workloadSite) {
	for _, m := range s.Servers {
		s.NoError(m.Stop())
		s.NoError(m.Start(s.Ctx))
	}
	s.waitManaged()
}

func restartAgents(s *workloadSite) {
	for _, node := range s.Nodes() {
		a := s.Agents[node]
		s.NoError(a.Cmd.Process.Signal(syscall.SIGTERM))
		s.NoError(a.Cmd.Wait())
		a.Start()
		a.WaitPage("/readyz", "")
	}
	s.settle()
}

func useKvnetSwitch(s *workloadSite) { s.stopSwitch = s.superviseSwitch() }

func restartSwitch(s *workloadSite) {
	s.stopSwitch()
	s.stopSwitch = s.startSwitch(switchRunning)
	s.waitManaged()
}

func restartDatabases(s *workloadSite) {
	for _, node := range s.Nodes() {
		s.NoError(s.Node(node).KillDatabase())
		s.NoError(s.Node(node).StartDatabase(s.Ctx))
	}
	s.waitManaged()
}

// upgrade replaces the servers, and then the agents.
func upgrade(s *workloadSite) {
	binary, err := server.Binary()
	s.NoError(err)
	for _, m := range s.Servers {
		m.Binary = binary
	}
	restartServers(s)
	restartAgents(s)
}

// restoreAfter restores a backup that is older than an event.
func restoreAfter(event func(*workloadSite)) func(*workloadSite) {
	return func(s *workloadSite) {
		restore := s.BackUp()
		event(s)
		restore()
		s.waitManaged()
	}
}

// restoreWithout restores a backup while w1 is cut off. It needs someLeaveW1.
func restoreWithout(cut func(s *site, node string) (reconnect func())) []step {
	var restore, reconnect func()
	return []step{
		{"the migrations since the backup", func(s *workloadSite) {
			restore = s.BackUp()
			migrateTogether(s)
		}, handover},
		{"the restore", func(s *workloadSite) {
			reconnect = cut(s.site, w1)
			restore()
			time.Sleep(40 * time.Second) // longer than a leader waits for any bridge or port
		}, noLoss},
		{"the node's return", func(s *workloadSite) {
			reconnect()
			s.waitFindings(unreadHost, 0)
			s.waitManaged()
		}, noLoss},
	}
}

func nothing(*workloadSite) { time.Sleep(time.Second) }

// stayIdle outlasts the five minutes for which routers keep a neighbour, and conntrack a connection with unacknowledged data.
func stayIdle(s *workloadSite) {
	s.traffic.Pause()
	time.Sleep(6 * time.Minute)
	s.traffic.Resume()
}
