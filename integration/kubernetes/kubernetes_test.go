package kubernetes

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
)

// testenv.APIServer reads it.
var _ = flag.Bool("apiserver", false, "run the tests, with the kube-apiserver of the build script")

func needAPIServer(t testing.TB) {
	t.Helper()
	testenv.Need(t, testenv.APIServer)
}

// limit is how long anything may take on a busy machine.
const limit = 2 * time.Minute

// recorded has the objects that the tests of northbound/kubernetes read, too.
const recorded = "../../northbound/kubernetes/testdata/"

// world is an API server, and a kvnet that has the rights of deploy/base there.
type world struct {
	t     testing.TB
	ctx   context.Context
	api   *API
	kvnet *server.Server
}

func newWorld(t testing.TB) *world { return newWorldWith(t, server.Config{}, false) }

// newWorldWith starts kvnet with some settings, and perhaps after the kinds of kvnet.io.
func newWorldWith(t testing.TB, c server.Config, teams bool) *world {
	w, kubeconfig := newWorldWithoutKvnet(harness.Context(t, 10*time.Minute), t, teams)
	c.Dir = t.TempDir()
	c.Name = "kvnet"
	c.Args = []string{"--kubeconfig", kubeconfig, trustAllNamespaces}
	w.kvnet = harness.StartServers(w.ctx, t, c)[0]
	return w
}

func startAPIServer(ctx context.Context, t testing.TB) *world {
	needAPIServer(t)
	w := &world{t: t, ctx: ctx}
	var err error
	w.api, err = StartAPI(w.ctx, ".", t.TempDir(), nil, "127.0.0.1")
	if w.api != nil { // it may run although something failed later
		t.Cleanup(func() {
			if err := w.api.Close(); err != nil {
				t.Error(err)
			}
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	w.prints("kubectl get --raw /version", `"gitVersion": "v`+os.Getenv("KUBERNETES"))
	return w
}

// newWorldWithoutKvnet also returns the kubeconfig file for kvnet.
func newWorldWithoutKvnet(ctx context.Context, t testing.TB, teams bool) (*world, string) {
	w := startAPIServer(ctx, t)
	config := t.TempDir() + "/kubeconfig"
	if err := w.api.Account(w.ctx, config); err != nil {
		t.Fatal(err)
	}
	if teams {
		if err := w.api.InstallTeamKinds(w.ctx); err != nil {
			t.Fatal(err)
		}
		w.sh("kubectl apply -f ../../deploy/examples/provider-network.yaml -f " + recorded + "nodes.yaml")
	}
	return w, config
}

// sh runs shell commands and returns what they print.
func (w *world) sh(commands string) string {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.ctx, 2*limit)
	defer cancel()
	out, err := w.api.Sh(ctx, commands)
	if err != nil {
		w.t.Fatal(err)
	}
	return out
}

// until waits until a GET of the path has all the texts, and none of those that begin with "!".
func (w *world) until(path string, texts ...string) {
	w.t.Helper()
	harness.Eventually(w.t, limit, path, func() error {
		_, body, err := w.kvnet.Do(w.ctx, "GET", path, nil)
		if err != nil {
			return err
		}
		for _, x := range texts {
			if x, not := strings.CutPrefix(x, "!"); strings.Contains(string(body), x) == not {
				return fmt.Errorf("%s, want %v", body, texts)
			}
		}
		return nil
	})
}

const (
	networking = "/onos/kubevirtnetworking"
	watch      = "/kvnet/v1/kubernetes"
	aPort      = networking + "/port/fa:16:3e:00:00:31"
)

func TestObjectsOfARealClusterAreRead(t *testing.T) {
	w := newWorld(t)
	w.sh("kubectl apply -f " + recorded)
	w.until(networking+"/network", "tenant-a", "office", "external")
	w.until(networking+"/router/router-1", "tenant-a")
	w.until(networking+"/floating-ip/fip-vm1", "172.16.0.131")
	w.until(networking+"/loadbalancer/web", "10.10.0.200")
	w.until(networking+"/security-group/sg-web", "sgr-web-80")
	w.until(watch, `"connected":true`, "!VirtualRouter", "!NetworkAttachmentDefinition")

	device := map[string]string{}
	for _, n := range []string{"w1", "w2"} {
		w.until("/onos/kubevirtnode/node/"+n, `"type":"WORKER"`)
		var node struct{ IntegrationBridge string }
		if err := w.kvnet.Read(w.ctx, "/onos/kubevirtnode/node/"+n, &node); err != nil {
			t.Fatal(err)
		}
		device[n] = node.IntegrationBridge
	}
	for _, step := range []struct{ file, node string }{
		{"1-scheduled", "w1"}, {"2-running", "w1"}, {"3-target-scheduled", "w1"}, {"4-target-ready", "w2"}, {"5-migrated", "w2"},
	} {
		w.sh("kubectl apply -f " + recorded + "vmi/" + step.file + ".yaml")
		w.until(aPort, `"ipAddress":"10.10.0.31"`, device[step.node])
	}
	w.sh("kubectl delete virtualmachineinstances,virtualmachines --all")
	w.until(networking+"/port", `{"ports":[]}`)
}

func TestWhatIsThereOutlivesTheAPIServerAndTheDefinitions(t *testing.T) {
	w := newWorld(t)
	w.sh("kubectl apply -f " + recorded)
	w.until(aPort, "10.10.0.31")
	w.until(networking+"/router/router-1", "tenant-a")

	w.sh("kubectl delete floatingip --all; ./apiserver stop")
	w.until(watch, `"connected":false`, "refused")
	w.until(aPort, "10.10.0.31")
	w.sh("./apiserver start; kubectl delete loadbalancer web")
	w.until(watch, `"connected":true`)
	w.until(networking+"/loadbalancer", `{"loadBalancers":[]}`)

	w.sh("kubectl delete crd virtualrouters.kubevirt.io")
	w.until(watch, "its definition virtualrouters.kubevirt.io is")
	w.until(networking+"/router/router-1", "tenant-a")
	w.sh("./apiserver crds; kubectl apply -f " + recorded + "onos.yaml")
	w.until(watch, "!router")
	w.until(networking+"/router/router-1", "tenant-a")
}

// wide is a network with addresses for some thousand VMs.
const wide = `
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: wide
  namespace: default
  annotations:
    network-config: >-
      {"type":"FLAT","mtu":1500,"gatewayIp":"10.0.0.1","cidr":"10.0.0.0/20","ipPool":{"start":"10.0.0.2","end":"10.0.15.250"}}`

func TestAThousandVMsAtOnce(t *testing.T) {
	const n = 1000
	w := newWorld(t)
	w.sh("kubectl apply -f " + recorded + "nodes.yaml -f - <<<'" + wide + "'")
	w.until(networking+"/network", "wide")
	w.until("/onos/kubevirtnode/node", "w1", "w2")
	var all strings.Builder
	for i := range n {
		mac := fmt.Sprintf("02:00:00:00:%02x:%02x", i>>8, i&0xff)
		fmt.Fprintf(&all, `
---
apiVersion: kubevirt.io/v1
kind: VirtualMachineInstance
metadata: {name: v%d, namespace: default}
spec:
  domain: {devices: {interfaces: [{name: a, bridge: {}, macAddress: "%s"}]}}
  networks: [{name: a, multus: {networkName: wide}}]
status: {phase: Running, nodeName: w%d}
`, i, mac, i%2+1)
	}
	file := t.TempDir() + "/vms.yaml"
	if err := os.WriteFile(file, []byte(all.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	w.sh("kubectl create -f " + file)
	created := time.Since(began)
	count := func(want int) time.Duration {
		began := time.Now()
		harness.Eventually(t, limit, "ports", func() error {
			var list struct{ Ports []struct{ IPAddress string } }
			if err := w.kvnet.Read(w.ctx, networking+"/port", &list); err != nil {
				return err
			}
			addresses := map[string]bool{}
			for _, p := range list.Ports {
				addresses[p.IPAddress] = true
			}
			if delete(addresses, ""); len(list.Ports) != want || len(addresses) != want {
				return fmt.Errorf("%d ports with %d addresses, want %d", len(list.Ports), len(addresses), want)
			}
			return nil
		})
		return time.Since(began)
	}
	t.Logf("%d VMs created within %s; the last has its address %s later", n, created.Round(time.Millisecond), count(n).Round(time.Millisecond))
	if used, _, err := w.kvnet.Metric(w.ctx, "process_resident_memory_bytes"); err == nil {
		t.Logf("resident memory: %.0f MiB", used/(1<<20))
	}

	if err := w.kvnet.Stop(); err != nil {
		t.Fatal(err)
	}
	w.sh("kubectl delete virtualmachineinstances --all --wait=false >/dev/null")
	// While a definition is younger than a minute, its objects may be on their way.
	defined, err := time.Parse(time.RFC3339, w.sh("kubectl get crd virtualmachineinstances.kubevirt.io -o jsonpath={.metadata.creationTimestamp}"))
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Until(defined.Add(time.Minute)))
	began = time.Now()
	if err := w.kvnet.Start(w.ctx); err != nil {
		t.Fatal(err)
	}
	count(0)
	t.Logf("a server that starts has deleted their ports after %s", time.Since(began).Round(time.Millisecond))
}
