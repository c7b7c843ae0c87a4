package kubernetes

import (
	"context"
	"encoding/json"
	"net/netip"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/kubernetes/internal/kubevirt"
)

// startShop runs the pods of the Deployment in pods.md, and the VM's database.
func (r *taskRun) startShop(ctx context.Context, t *testing.T) {
	harness.ServeTCP(t, r.vms["vm1"].NS(), netip.AddrPortFrom(netip.IPv4Unspecified(), 5432))
	var template kubevirt.Object
	requireNil(t, json.Unmarshal([]byte(r.must(t, ctx, "kubectl get deploy/shop -o 'jsonpath={.spec.template}'")), &template))
	for _, node := range r.Workers {
		p := r.podLab.runPod("default", "shop-"+node, node, "app", template)
		serveName(t, p.NS, p.Name)
		r.pods = append(r.pods, p)
	}
	r.prelude += "pod=" + r.pods[1].NS.Name + "\n"
}

// checkShop does what pods.md says in prose, and has the commands show a pod.
func (r *taskRun) checkShop(ctx context.Context, t *testing.T) {
	inVM := "ip netns exec " + r.vms["vm1"].NS().Name + " timeout 5 busybox "
	vip := r.must(t, ctx, "kubectl get kport shop -o 'jsonpath={.status.addresses[0]}'")
	r.expect(ctx, t, "kubectl get kport shop -o 'jsonpath={.status.dnsName}'", "shop.internal")
	for _, p := range r.pods {
		r.expect(ctx, t, inVM+"nc "+vip+" 80", p.Name)
	}
	r.expect(ctx, t, "kubectl get kport shop-w2.net1 -o 'jsonpath={.status.pod} {.status.dnsName}'", "shop-w2 shop-w2.internal")
	r.expect(ctx, t, "kvnet get ports", "default/pod:shop-w2 default/app …")
	r.expect(ctx, t, "kvnet describe port default/shop-w2", "sent by the pod: …")
	r.expect(ctx, t, "kvnet describe network default/app", "VMs: default/vm1\npods: default/shop-w1, default/shop-w2")
	r.expect(ctx, t, "kvnet trace --from default/shop-w2 --to default/vm1 --tcp 5432", "…pod default/shop-w2…")
	r.checkPodNameAndBandwidth(ctx, t, r.pods[1])
}

func (r *taskRun) checkPodNameAndBandwidth(ctx context.Context, t *testing.T, p *labPod) {
	r.run(ctx, t, `kubectl patch knet app --type merge -p '{"spec":{"dnsServers":["10.20.0.53"],"bandwidth":{"egress":"100k"}}}'`)
	r.expect(ctx, t, "ip netns exec "+r.vms["vm1"].NS().Name+" dig +short +tries=1 @10.20.0.53 "+p.Name+".internal", p.addresses[0].String())
	// This is several times the burst that a limit lets pass.
	burst := "ip netns exec " + p.NS.Name + " bash -c 'dd if=/dev/zero bs=1300 count=300 >/dev/udp/" + r.pods[0].addresses[0].String() + "/9'"
	r.expect(ctx, t, burst+"; kvnet describe port default/"+p.Name+" | grep -v ' 0 packets'", "bandwidth limit, egress: …")
	r.run(ctx, t, `kubectl patch knet app --type merge -p '{"spec":{"dnsServers":null,"bandwidth":null}}'`)
}
