package kubelets

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/testcluster"
	"kvnet/model"
)

const podNetworks = `---
{apiVersion: kvnet.io/v1alpha1, kind: Network, metadata: {name: app}, spec: {cidr: 10.10.0.0/24, cidr6: auto}}
---
{apiVersion: kvnet.io/v1alpha1, kind: Network, metadata: {name: services}, spec: {cidr: 10.96.0.0/24}}
---
{apiVersion: kvnet.io/v1alpha1, kind: Router, metadata: {name: edge}, spec: {networks: [app]}}`

// jobManifest returns a Job that has one attempt on w2.
func jobManifest(name, network, script string) string {
	return fmt.Sprintf(`---
{apiVersion: batch/v1, kind: Job, metadata: {name: %s}, spec: {backoffLimit: 0, template: {
  metadata: {annotations: {k8s.v1.cni.cncf.io/networks: %s}},
  spec: {nodeName: w2, restartPolicy: Never, containers: [{name: main, image: "localhost/busybox:1", command: [sh, -ec, %q]}]}}}}`, name, network, script)
}

func TestPodsJoinANetwork(t *testing.T) {
	c := testcluster.Start(t, "cp1", "w1", "w2")
	for _, node := range c.Nodes {
		c.Node(node).Run(t, `cp integration/kubernetes/kubelets/testdata/multus /opt/cni/bin
			sed -i 's/"type": "bridge"/"type": "multus"/' /etc/cni/net.d/10-pods.conflist`)
	}
	c.Install(t, "--set attachPods=true,capture=true")
	c.Apply(t, podNetworks+testcluster.Manifest("vm1", "app", "{}"))
	vm := c.StartVM(t, "default", "vm1", "w1")
	ip6 := netip.MustParseAddr(c.Until(t, "kubectl get kport vm1.net -o 'jsonpath={.status.addresses[1]}'", ":"))
	if out, err := vm.NS.Command(t.Context(), "sh", "-ec", fmt.Sprintf("sysctl net.ipv6.conf.eth0.disable_ipv6=0; ip address add %s/64 dev eth0 nodad", ip6)).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	for i, ip := range []netip.Addr{ip6, vm.IP} {
		database := harness.ServeTCP(t, vm.NS, netip.AddrPortFrom(ip, 5432))
		t.Run(fmt.Sprint("a Job's first connection over ", model.FamilyOf(ip)), func(t *testing.T) {
			job := fmt.Sprint("first-", i)
			// One second leaves no time for a retransmission.
			c.Apply(t, jobManifest(job, "app", fmt.Sprintf("nc -w 1 %s 5432 -e true", ip)))
			result := c.Until(t, "kubectl get job "+job+" -o 'jsonpath={.status.conditions}'", "True")
			if strings.Contains(result, "Fail") || len(database.Peers()) != 1 {
				t.Errorf("%s; the VM has seen %v; log: %s", result, database.Peers(), c.Run(t, "kubectl logs job/"+job))
			}
			waitGone(t, c, "pod:"+job)
		})
	}

	t.Run("a refusal is in the pod's events", func(t *testing.T) {
		c.Apply(t, jobManifest("refused", "services", "true"))
		t.Log(c.Until(t, "kubectl describe pod -l job-name=refused | grep -A20 ^Events", "FailedCreatePodSandBox", "covers 10.96.0.1", "Use a network with another prefix"))
		waitGone(t, c, "pod:refused")
		c.Run(t, "kubectl delete job refused")
	})

	c.Run(t, "sed -n '/^# shop.yaml/,/^```/p' docs/tasks/pods.md | sed '$d; s,docker.io/library,localhost,' | kubectl apply -f -")
	c.Run(t, "kubectl rollout status deploy/shop --timeout 3m; kubectl wait service/shop --for condition=Ready --timeout 2m")
	c.Run(t, fmt.Sprintf("kubectl exec deploy/shop -- nc -w 3 %s 5432 -e true", vm.IP))
	t.Run("a rolling update loses no request", func(t *testing.T) { testRollingUpdate(t, c, vm) })

	t.Run("a capture names the pod", func(t *testing.T) {
		pod := c.Run(t, "kubectl get pods -l app=shop -o 'jsonpath={.items[0].metadata.name}'")
		t.Log(c.Until(t, testcluster.Kvnet+"capture default/"+pod+" --duration 1s -w - 2>&1 >/dev/null", "Capturing pod default/"+pod))
	})
}

func testRollingUpdate(t *testing.T, c *testcluster.Cluster, vm *testcluster.VM) {
	url := "http://" + c.Run(t, "kubectl get kport shop -o 'jsonpath={.status.addresses[0]}'")
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: vm.NS.Dial, DisableKeepAlives: true}}
	responses := map[string]int{} // by pod
	request := func() error {
		response, err := client.Get(url)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		pod, err := io.ReadAll(response.Body)
		responses[strings.TrimSpace(string(pod))]++
		return err
	}
	testcluster.Eventually(t, "both pods respond", func() error { return errors.Join(request(), expect(len(responses) == 2, "not yet")) })
	updated := make(chan error, 1)
	go func() {
		_, err := c.Try(`old=$(kubectl get pods -l app=shop -o name)
			kubectl rollout restart deploy/shop
			kubectl rollout status deploy/shop --timeout 3m
			kubectl wait --for delete --timeout 2m $old`)
		updated <- err
	}()
	for len(updated) == 0 {
		if err := request(); err != nil {
			t.Error(err)
		}
		time.Sleep(20 * time.Millisecond)
	}
	t.Log(responses)
	if err := <-updated; err != nil || len(responses) != 4 {
		t.Errorf("%d pods have responded, want 4 (error: %v)", len(responses), err)
	}
}
