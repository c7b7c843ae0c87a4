package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/internal/checkup"
	"kvnet/integration/internal/manual"
	"kvnet/integration/internal/routing"
	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/internal/test/testenv"
)

// tasksInTheLab are pages of docs/tasks, or their sections. The last of each entry is the task, and the others are what
// it builds on. The last entry loses a node.
var tasksInTheLab = [][]string{
	{"lan"},
	{"lan", "ssh"},
	{"lan", "service#with-kvnets-load-balancer"},
	{"lan", "cluster-api"},
	{"lan", "ipv6"},
	{"lan", "diagnose#trace-a-connection"},
	{"security-groups#write-a-group"},
	{"fixed-address#choose-the-address"},
	{"nested#list-their-macs"},
	{"nested#use-a-plain-network"},
	{"firewall-pair"},
	{"vlan#one-vlan"},
	{"remove-node#migrate-a-vm"},
	{"backup#take-a-backup", "backup#with-the-packages", "backup#check-it"},
	{"lan", "firewall#block-smtp"},
	{"firewall#quarantine-a-vm"},
	{"lan", "ssh", "firewall#keep-development-from-production"},
	{"lan", "ssh", "firewall#deny-by-default"},
	{"lan", "firewall#keep-a-team-off-the-internet"},
	{"lan", "ipv6", "firewall#block-a-published-list"},
	{"fixed-address#import-a-vm"},
	{"windows"},
	{"gitops"},
	{"second-interface#add-a-network"},
	{"peering"},
	{"lan", "pods"},
	{"evpn#with-a-fabric"},
	{"lan", "ssh", "bgp"},
	{"lan", "remove-node#drain-a-node", "remove-node#remove-a-node"},
}

// otherTasks are the pages and sections that this lab cannot follow.
var otherTasks = []string{
	// integration/commands follows these.
	"first-network", "rest",
	// Package kubelets follows these.
	"add-team", "backup#with-the-chart", "backup#without-a-backup", "capture", "diagnose#read-the-logs", "dns", "ipv6-nodes",
	"security-groups#audit-a-group", "service#with-an-ordinary-service", "upgrading",
	// TestTheSnippetsOfTheTeamsPageWork follows this.
	"second-interface#vms-on-the-pod-network-too",
	// integration/bgp takes its settings from this.
	"evpn#with-another-cluster",
	// cmd/kvnet applies this.
	"firewall#in-a-file",
	// integration/agent follows these.
	"keep-log", "vlan#a-trunk",
	// Package kubelets, integration/install and integration/packets run some commands of these.
	"kubernetes", "encrypt", "install", "moving-from-onos",
	// No test executes these. Package kubelets has its own copy of the move to the chart, internal/test/doctest compares
	// the alerts, and restore_test.go makes Velero's writes.
	"without-helm", "alerts", "velero",
}

func TestEveryExampleOfTheTasksIsAssignedToATest(t *testing.T) {
	files, err := os.ReadDir("../../docs/tasks")
	requireNil(t, err)
	unassigned := map[string]string{}
	for _, file := range files {
		page := strings.TrimSuffix(file.Name(), ".md")
		unassigned[page] = manual.Task(t, page)
	}
	for _, task := range append(slices.Concat(tasksInTheLab...), otherTasks...) {
		page, _, _ := strings.Cut(task, "#")
		unassigned[page] = strings.Replace(unassigned[page], manual.Task(t, task), "", 1)
	}
	for page, text := range unassigned {
		if block := codeBlock.FindString(text); block != "" {
			t.Errorf("no test follows this block of %s.md:\n%s", page, block)
		}
	}
}

// TestTheTasksOfTheManualWork follows each of tasksInTheLab, starting from the README's VM.
func TestTheTasksOfTheManualWork(t *testing.T) {
	ctx := harness.Context(t, 30*time.Minute)
	k := startClusterWith(ctx, t, Config{Servers: 1, Teams: true, Lab: lab.BareConfig{Workers: 2, Combined: 2}})
	k.must(t, ctx, fmt.Sprintf(`kubectl annotate nodes --all 'sonaproject.github.io/gateway-config={"gatewayBridgeName":"outside","runVMs":true}' \
		'sonaproject.github.io/physnet-config=[{"network":"outside","interface":%q},{"network":"lan","interface":%q}]'`, lab.IntfExternal, lab.IntfFlat))
	office, err := k.AddLANHost(ctx, lab.HostConfig{Name: "office", MAC: "02:00:00:00:64:01", Address: "198.51.100.1/24", VLAN: 100})
	if err != nil {
		t.Fatal(err)
	}
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	fromFirstVM := func(name string, follow func(*testing.T, *taskRun)) {
		t.Run(name, func(t *testing.T) {
			if name == "pods" {
				testenv.Repeat(t, testenv.KernelDatapath)
			}
			r := &taskRun{Cluster: k, dir: t.TempDir(), vms: map[string]*kubevirt.VM{}}
			r.prelude = fmt.Sprintf("cd %q; export KVNET_URL=http://%s; binary=%q external=%q office=%q\n%s",
				r.dir, k.Servers[0].REST, k.Servers[0].Binary, k.Host(lab.External).NS.Name, office.NS.Name, taskCommands)
			defer r.deleteAll(ctx, t)
			r.must(t, ctx, "kubectl delete events --all -A") // of the last task's deletions
			r.run(ctx, t, fmt.Sprintf("ln -s %q/../../deploy .; echo ssh-ed25519 AAAA >id_ed25519.pub", here))
			r.run(ctx, t, "kubectl apply -f deploy/examples/first-vm.yaml")
			follow(t, r)
			r.expectNoWarnings(ctx, t)
		})
	}
	for i, pages := range tasksInTheLab {
		if i == len(tasksInTheLab)-2 { // the last two change the lab
			fromFirstVM("together", func(t *testing.T, r *taskRun) { r.followTogether(ctx, t) })
		}
		// A # would get into the name of the temporary directory, and so end a file URL.
		fromFirstVM(strings.ReplaceAll(pages[len(pages)-1], "#", "_"), func(t *testing.T, r *taskRun) {
			for _, page := range pages {
				r.follow(ctx, t, page)
				r.prepareSite(ctx, t, page)
			}
		})
	}
}

// prepareSite does what a page leaves to the reader's physical network, after kvnet has its objects,
// and checks what the page says only in prose.
func (r *taskRun) prepareSite(ctx context.Context, t *testing.T, page string) {
	var err error
	switch page {
	case "second-interface#add-a-network":
		for _, node := range r.Workers {
			fabric, port := r.SegmentPort(node, lab.SegmentTunnels)
			err = errors.Join(err, fabric.IP(ctx, "link", "set", port, "mtu", "9000"), r.Node(node).NS.IP(ctx, "link", "set", "eth0", "mtu", "9000"))
		}
	case "peering":
		r.checkHub(ctx, t)
	case "evpn#with-a-fabric":
		r.checkFabric(ctx, t)
	case "pods":
		r.checkShop(ctx, t)
	case "firewall#keep-development-from-production":
		r.checkDevelopment(ctx, t)
	case "firewall#deny-by-default":
		r.checkDefaultDeny(ctx, t)
	case "firewall#keep-a-team-off-the-internet":
		r.checkNoInternet(ctx, t)
	case "firewall#block-a-published-list":
		r.checkBlocklistUpdates(ctx, t)
		r.checkBlocklist(ctx, t)
	case "ipv6":
		nextHop := r.must(t, ctx, "kubectl get krouter edge -o 'jsonpath={.status.upstreamRoutes[0].nextHop}'")
		r.run(ctx, t, "ip netns exec $external sysctl -w net.ipv6.conf.all.disable_ipv6=0")
		// Without a link-local address, Linux solicits no neighbour for a packet whose source is on another interface.
		const addresses = "address replace fe80::1/64 dev eth0 nodad\naddress replace 2001:db8::1/64 dev eth0 nodad\n"
		err = r.Host(lab.External).NS.Batch(ctx, addresses+"route replace 2001:db8:100::/64 via "+nextHop+"\n")
	}
	if err != nil {
		t.Fatal(err)
	}
}

// throughANode is the section of ssh.md that needs kube-proxy. TestTheREADMEOnBareNodes follows it.
var throughANode = regexp.MustCompile(`(?s)## Through a node.*?\n## `)

// clientPod is the command of service.md that needs a kubelet. That test follows it too.
var clientPod = regexp.MustCompile(`(?m)^\$ kubectl run .*\n`)

// taskCommands adapts the pages' commands to the lab. Its nodes have their uplinks already, so helm only checks the
// values, and renders them beside deploy/base. Its guests run no real servers, so ssh and curl only connect and wait for a response.
const taskCommands = `
kvnet() { KVNET_PASSWORD=rocks "$binary" "$@"; }
helm() { [ "$1" != template ] || { command helm "$@" --take-ownership --set 'plaintext=true,servers.nodes={w1}'; return; }; command helm template $(sed 's/^upgrade//; s/--reuse-values//' <<<"$*") --kube-version 1.34.0 --set existingSecret=x >/dev/null; }
connect() { echo | ip netns exec "$external" timeout 5 busybox nc "$1" "${2:-80}" | grep .; }
ssh() { connect "${1#*@}" 22; }
curl() { connect $(tr :/ ' ' <<<"${1#http:}"); }
ping() { ip netns exec "$office" ping -W 2 "$@"; }
chown() { test -d "$3"; }
`

// taskRun is one reader's way through some pages.
type taskRun struct {
	*Cluster
	dir, prelude string
	vms          map[string]*kubevirt.VM
	podLab       podLab
	pods         []*labPod
	leaf         *routing.Leaf
	// typed has all files and commands so far.
	typed string
	// cleanups delete what a check has added outside the namespace default.
	cleanups []func()
}

// follow saves each yaml, text and bash block under the name in its first line, and runs each command of an sh block once. It repeats
// a command of a console block until it prints what the page shows.
func (r *taskRun) follow(ctx context.Context, t *testing.T, name string) {
	page := throughANode.ReplaceAllString(manual.Task(t, name), "## ")
	page, _, _ = strings.Cut(page, "## Argo CD") // which does not run here, nor does Flux
	page = clientPod.ReplaceAllString(page, "")
	server := r.Servers[0]
	page = strings.NewReplacer("\\\n", "", "--name node1", "--name "+server.Name, "node1", "w1", "node2", "w2", "/var/lib/kvnet", server.DataDir(),
		"~/.ssh/", "", "kubectl exec deploy/shop --", "ip netns exec $pod busybox", "patch vm ", "patch virtualmachine ").Replace(page)
	for _, block := range codeBlock.FindAllStringSubmatch(page, -1) {
		switch language, text := block[1], block[2]; language {
		case "yaml", "text", "bash":
			r.typed += text
			if err := os.WriteFile(filepath.Join(r.dir, strings.Fields(text)[1]), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		case "conf": // for a guest, which runs no programs here. Package tenants runs keepalived
		case "sh":
			r.typed += text
			for line := range strings.Lines(text) {
				r.run(ctx, t, strings.TrimSpace(line))
			}
		case "frr":
			if name == "bgp" {
				r.startLANRouter(ctx, t, text)
			} else {
				r.leaf = routing.StartLeaf(ctx, t, r.Bare, 10100) // which reads this block
			}
		case "console":
			for _, step := range strings.Split("\n"+text, "\n$ ")[1:] {
				command, shown, _ := strings.Cut(step, "\n")
				r.expect(ctx, t, command, shown)
			}
		default:
			t.Fatalf("%s has a block that cannot be tested:\n%s", name, text)
		}
	}
}

// run runs a command, and does what KubeVirt and systemd would.
func (r *taskRun) run(ctx context.Context, t *testing.T, command string) {
	if strings.HasPrefix(command, "address=") { // each command has its own shell
		r.prelude += r.must(t, ctx, r.prelude+command+"; declare -p address") + "\n"
		return
	}
	var err error
	switch command {
	case "virtctl restart vm1":
		finish(ctx, t, r.vms["vm1"].Stop())
		bootServer(ctx, t, r.vms["vm1"])
	case "kubectl drain w1 --ignore-daemonsets --delete-emptydir-data":
		r.must(t, ctx, "kubectl cordon w1")
		fallthrough
	case "virtctl migrate vm1":
		finish(ctx, t, r.vms["vm1"].Migrate("w2"))
	case "systemctl stop kvnet-server":
		err = r.Servers[0].Stop()
	case "systemctl start kvnet-server":
		err = r.Servers[0].Start(ctx)
	default:
		t.Logf("$ %s\n%s", command, r.must(t, ctx, r.prelude+command))
	}
	if err != nil {
		t.Fatal(err)
	}
	if strings.HasPrefix(command, "helm upgrade") && strings.Contains(command, "bgp-values.yaml") {
		r.restartWithBGP(ctx, t)
	}
	if strings.Contains(command, "attachPods=true") {
		r.podLab = r.attachPods(ctx, t)
	}
	if strings.Contains(command, "plainNetworks=true") {
		r.restartWith(ctx, t, "--plain-networks")
	}
	if strings.HasPrefix(command, "kubectl apply -f hv1.yaml") {
		r.startHypervisors(ctx, t)
	}
	if command == "kubectl apply -f shop.yaml" {
		r.startShop(ctx, t)
	}
	if strings.HasPrefix(command, "kubectl apply") {
		r.bootNewVMs(ctx, t)
	}
}

func (r *taskRun) bootNewVMs(ctx context.Context, t *testing.T) {
	for name := range strings.FieldsSeq(r.must(t, ctx, "kubectl get virtualmachines -o 'jsonpath={.items[*].metadata.name}'")) {
		if r.vms[name] != nil {
			continue
		}
		v := r.vm(ctx, t, "default", name)
		r.vms[name] = v
		if name == "imported" { // its guest has a static address
			finish(ctx, t, v.Start("w1"))
			if err := v.NS().IP(ctx, "address", "add", "198.51.100.20/24", "dev", "eth0"); err != nil {
				t.Fatal(err)
			}
			continue
		}
		bootServer(ctx, t, v)
	}
}

// bootServer starts a VM whose guest listens on the ports that the pages use.
func bootServer(ctx context.Context, t *testing.T, v *kubevirt.VM) {
	finish(ctx, t, v.Start("w1"))
	serve(ctx, t, v)
}

// serve boots the guest of a running VM.
func serve(ctx context.Context, t *testing.T, v *kubevirt.VM) {
	lease, err := v.Boot(ctx)
	requireNil(t, err)
	ip := netip.MustParseAddr(lease["ip"])
	harness.ServeTCP(t, v.NS(), netip.AddrPortFrom(ip, 22))
	harness.ServeTCP(t, v.NS(), netip.AddrPortFrom(ip, 8080))
}

// output runs a command. If that fails, the error has what it printed.
func (r *taskRun) output(ctx context.Context, command string) (string, error) {
	return r.Sh(ctx, r.prelude+"out=$("+command+`) && echo "$out" || { echo "$out" >&2; false; }`)
}

func (r *taskRun) expect(ctx context.Context, t *testing.T, command, shown string) {
	// kvnet deletes nothing in the first minute of a CRD, and the first cleanup must outlast that.
	harness.Eventually(t, 3*time.Minute, command, func() error {
		out, err := r.output(ctx, command)
		if err != nil {
			t.Log(strings.TrimPrefix(err.Error(), r.prelude))
			return err
		}
		for line := range strings.Lines(shown) {
			if !r.pattern(line).MatchString(out) {
				return fmt.Errorf("the page shows %q, but the output is\n%s", line, out)
			}
		}
		t.Logf("$ %s\n%s", command, out)
		return nil
	})
}

// expectNoWarnings requires that kvnet has nothing to report while the VMs run, are stopped and start again.
func (r *taskRun) expectNoWarnings(ctx context.Context, t *testing.T) {
	check := func(state string) {
		for name := range r.vms {
			r.expect(ctx, t, "kubectl get kport | grep ^"+name, "… "+state+" …")
		}
		harness.Eventually(t, 3*time.Minute, "kvnet check", func() error {
			out, err := r.output(ctx, "kvnet check")
			// This lab has no agents, and so no node egress, which the README's Router names until a page changes it.
			expected := strings.Count(out, "ProviderNetwork node-egress: it does not exist")
			expected += strings.Count(out, "has no graceful restart for EVPN") // it has one server
			if ovs.VirtualClock() {                                            // on the kernel datapath, agents would also copy connections
				expected += strings.Count(out, "no agent to copy the connections")
			}
			if err == nil && !checkup.Healthy(expected).MatchString(out) {
				return fmt.Errorf("it has findings:\n%s", out)
			}
			return err
		})
	}
	check("Running")
	starts := map[*kubevirt.VM]*kubevirt.Sequence{}
	for _, v := range r.vms {
		node := v.Node()
		finish(ctx, t, v.Stop())
		starts[v] = v.Start(node)
	}
	check("Stopped")
	for _, step := range []kubevirt.Step{kubevirt.PodListed, kubevirt.Plugged} {
		for _, start := range starts {
			through(ctx, t, start, step)
		}
		check("Starting")
	}
	for _, start := range starts {
		finish(ctx, t, start)
	}
	if strings.Contains(r.typed, "kvnet.io/lb") { // a Service is not ready without a healthy member
		serve(ctx, t, r.vms["vm1"])
	}
	check("Running") // the other guests have not asked for leases yet
	// kube-apiserver's own allocator sometimes reports ClusterIPNotAllocated for a new Service, and repairs it.
	const warnings = "type=Warning,reason!=ClusterIPNotAllocated"
	if events := r.must(t, ctx, "kubectl get events -A --no-headers --field-selector "+warnings+" 2>/dev/null"); events != "" {
		t.Errorf("a correct setup has Warning events:\n%s", events)
	}
}

// pattern matches a line of output. An ellipsis stands for any text, and an address that kvnet chose for any in its /24.
func (r *taskRun) pattern(line string) *regexp.Regexp {
	var words []string
	for word := range strings.FieldsSeq(line) {
		if ip, err := netip.ParseAddr(word); err == nil && ip.Is4() && !strings.Contains(r.typed, word) {
			word = strings.TrimRight(word, "0123456789") + "…"
		}
		words = append(words, strings.ReplaceAll(regexp.QuoteMeta(word), "…", ".*"))
	}
	return regexp.MustCompile(`(?m)^ *` + strings.Join(words, " +") + ` *$`)
}

func (r *taskRun) deleteAll(ctx context.Context, t *testing.T) {
	for _, cleanup := range slices.Backward(r.cleanups) {
		cleanup()
	}
	for _, v := range r.vms {
		finish(ctx, t, v.Stop())
	}
	for _, p := range r.pods {
		requireNil(t, p.complete())
	}
	r.must(t, ctx, "kubectl delete virtualmachines,kvnet-team,kpnet,kfw,kevpn --all; kubectl delete service/web service/inner endpointslice/inner service/metrics service/shop secret/ssh-key --ignore-not-found")
	r.expect(ctx, t, "kvnet get networks,ports,routers,firewall-policies 2>&1", "No objects found.")
}

// Outside the tasks, examples stand alone. The API server or the chart must accept each.
func TestTheObjectsAndValuesOfTheManualAreAccepted(t *testing.T) {
	ctx := harness.Context(t, 10*time.Minute)
	k := startClusterWith(ctx, t, Config{Teams: true})
	k.must(t, ctx, "kubectl create namespace blue")
	for _, block := range codeBlock.FindAllStringSubmatch(k.must(t, ctx, "cd ../..; cat README.md docs/*.md docs/reference/*.md docs/tasks/kubernetes.md docs/tasks/upgrading.md docs/tasks/moving-from-onos.md"), -1) {
		for start, command := range map[string]string{
			"apiVersion:":   "kubectl -n blue apply --dry-run=server --validate=strict -f -",
			"# values.yaml": "helm template ../../deploy/chart --kube-version 1.34.0 --set existingSecret=x -f -",
		} {
			if !strings.HasPrefix(block[2], start) {
				continue
			}
			if _, err := k.Feed(ctx, block[2], command); err != nil {
				t.Errorf("%v\n%s", err, block[2])
			}
		}
	}
}
