package kubernetes

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/harness"
	"kvnet/integration/netns"
)

// agentObjects are the accounts and rights that agents need, and pods to bind tokens to.
const agentObjects = `
kubectl create clusterrole review --verb=create --resource=tokenreviews.authentication.k8s.io
kubectl create clusterrolebinding review --clusterrole=review --serviceaccount=kvnet:kvnet
kubectl -n kvnet create configmap kvnet-ca
kubectl -n kvnet create serviceaccount agent
kubectl -n kvnet create serviceaccount other
kubectl -n kvnet create role write-ca --verb=get,patch --resource=configmaps --resource-name=kvnet-ca
kubectl -n kvnet create role read-ca --verb=get --resource=configmaps --resource-name=kvnet-ca
kubectl -n kvnet create rolebinding write-ca --role=write-ca --serviceaccount=kvnet:kvnet
kubectl -n kvnet create rolebinding read-ca --role=read-ca --serviceaccount=kvnet:agent
for node in n1 n2; do
  echo '{"apiVersion":"v1","kind":"Node","metadata":{"name":"'$node'"}}' | kubectl create -f -
  for account in agent other; do
    kubectl -n kvnet run $account-$node --image=none --overrides='{"spec":{"nodeName":"'$node'","serviceAccountName":"'$account'"}}'
  done
done
`

func TestAgentEnrolsAsTheNodeOfItsPod(t *testing.T) {
	w, dir := newWorld(t), t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	path := func(name string) string { return filepath.Join(dir, name) }
	w.sh(agentObjects)
	w.sh(fmt.Sprintf(`kubectl config view --flatten >%[1]s
		token=$(kubectl -n kvnet create token agent)
		kubectl --kubeconfig %[1]s config set-credentials agent --token "$token"
		kubectl --kubeconfig %[1]s config set-context --current --user agent --namespace kvnet`, path("kubeconfig")))
	must(cluster.WriteKey(path("key")))
	must(w.kvnet.Stop())
	const address = "127.0.0.1:8184" // the test has a network namespace of its own
	w.kvnet.Args = append(w.kvnet.Args, "--gossip-key-file", path("key"), "--agent-listen", address, "--agent-openflow-listen=127.0.0.1:0",
		"--agent-service-account=kvnet/agent", "--agent-cert-lifetime=10s")
	must(w.kvnet.Start(w.ctx))

	startAgent := func() (kill func()) {
		log, err := os.Create(path("log"))
		must(err)
		defer log.Close()
		cmd := exec.Command(w.kvnet.Binary, "agent", "--server", address, "--service-account-token-file", path("token"), "--kubeconfig", path("kubeconfig"),
			"--state-dir", path("state"), "--ovs-run-dir", dir, "--tunnel-filter=false", "--metrics-listen=-")
		cmd.Stderr = log
		must(netns.Spawn(cmd))
		kill = func() {
			_ = cmd.Process.Kill() // fails the second time
			_ = cmd.Wait()
		}
		t.Cleanup(kill)
		return kill
	}
	setToken := func(options string) {
		w.sh(fmt.Sprintf("kubectl -n kvnet create token %s >%[2]s.new; mv %[2]s.new %[2]s", options, path("token")))
	}
	waitLog := func(want string) {
		t.Helper()
		harness.Eventually(t, limit, "the agent logs "+want, func() error {
			log, err := os.ReadFile(path("log"))
			if err == nil && !strings.Contains(string(log), want) {
				err = fmt.Errorf("it has logged:\n%s", log)
			}
			return err
		})
	}
	waitCertificate := func(validAt time.Time) (cert *x509.Certificate) {
		t.Helper()
		harness.Eventually(t, limit, "a new certificate", func() error {
			pair, err := tls.LoadX509KeyPair(path("state/node.pem"), path("state/node.pem"))
			if cert = pair.Leaf; err == nil && !cert.NotAfter.After(validAt) {
				err = fmt.Errorf("it expires at %s", cert.NotAfter)
			}
			return err
		})
		return cert
	}

	const boundTo = " --bound-object-kind Pod --bound-object-name "
	setToken("other --audience kvnet" + boundTo + "other-n1")
	kill := startAgent()
	waitLog("it belongs to system:serviceaccount:kvnet:other")
	setToken("agent" + boundTo + "agent-n1")
	waitLog("not valid for the audience kvnet")
	setToken("agent --audience kvnet --bound-object-kind Node --bound-object-name n1")
	waitLog("not bound to a pod")
	setToken("agent --audience kvnet" + boundTo + "agent-n2")
	first := waitCertificate(time.Now())
	if first.Subject.CommonName != "n2" {
		t.Errorf("the certificate is for %s, want the pod's node n2", first.Subject.CommonName)
	}
	waitCertificate(first.NotAfter)

	// The node is off until its certificate has expired.
	kill()
	time.Sleep(time.Until(waitCertificate(first.NotAfter).NotAfter))
	startAgent()
	waitCertificate(time.Now().Add(time.Second))

	// The certificate alone does not renew itself.
	w.sh("kubectl -n kvnet delete pod agent-n2 --force")
	waitLog("the service account token is rejected")
}
