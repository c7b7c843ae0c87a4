package kubelets

import (
	"fmt"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"kvnet/integration/kubernetes/internal/testcluster"
)

const registry = "10.88.0.1:5000"

// startRegistry runs a registry on the hub, with the API server's certificate. It ends with the cluster.
func startRegistry(t *testing.T, c *testcluster.Cluster) {
	c.Run(t, `echo "{version: 0.1, storage: {filesystem: {rootdirectory: $RUN/registry}},
  http: {addr: '`+registry+`', tls: {certificate: $RUN/api/server.crt, key: $RUN/api/server.key}}}" >$RUN/registry.yaml
		setsid docker-registry serve $RUN/registry.yaml >$RUN/registry.log 2>&1 </dev/null &`)
	c.Until(t, "curl -fsS --cacert $RUN/api/ca.crt https://"+registry+"/v2/")
	for _, node := range c.Nodes {
		c.Node(node).Run(t, "install -D $RUN/api/ca.crt /etc/containerd/certs.d/"+registry+"/ca.crt")
	}
}

// printedCommands returns the first indented lines after a text.
func printedCommands(t *testing.T, output, after string) string {
	t.Helper()
	match := regexp.MustCompile(after + `.*\n\n((  .*\n)+)`).FindStringSubmatch(output)
	if match == nil {
		t.Fatalf("no commands follow %q in:\n%s", after, output)
	}
	return match[1]
}

// After make release, the user has no clone, and types only what the release's notes and the chart's say.
func TestAReleaseInstallsFromItsRegistry(t *testing.T) {
	const (
		repository = registry + "/platform"
		trust      = "export SSL_CERT_FILE=$RUN/api/ca.crt\n"
	)
	c := testcluster.Start(t, "bare1")
	startRegistry(t, c)
	caches, err := exec.CommandContext(t.Context(), "sh", "-c", "go env | grep -E '^GO(MOD)?CACHE='").Output()
	if err != nil {
		t.Fatal(err)
	}
	release := func(version string) string {
		return fmt.Sprintf("%sset -a; %smake release REGISTRY=%s VERSION=%s ARCH=%s", trust, caches, repository, version, runtime.GOARCH)
	}
	outside := trust + "cd " + t.TempDir() + "\n"

	notes := c.Run(t, release("v9.0.0-rc.1"))
	refused(t, c.Shell, release("v9.0.0-rc.1"), "has v9.0.0-rc.1 already")
	c.Until(t, "cd bin/release; sha256sum --check SHA256SUMS", ".deb: OK", ".rpm: OK", ".tar.gz: OK", "kvnet-9.0.0-rc.1.tgz: OK", "kvnet-openvswitch-")
	c.Until(t, "tar -tf bin/release/*-sources.tar", "/glibc_")
	c.Until(t, "tar -xOf bin/release/*.tar.gz THIRD-PARTY-NOTICES", "hashicorp/memberlist")
	c.Until(t, "dpkg-deb --contents bin/release/*.deb", "THIRD-PARTY-NOTICES")
	c.Until(t, "dpkg-deb --field bin/release/*.deb Version", "9.0.0~rc.1")
	c.Until(t, "tar -xf bin/release/*.tar.gz -C $RUN kvnet; $RUN/kvnet --version", "v9.0.0-rc.1")

	notes = c.Run(t, outside+printedCommands(t, notes, "To install kvnet"))
	c.Run(t, outside+printedCommands(t, notes, "Then create a first network"))
	vm := c.StartVM(t, "default", "vm1", c.Nodes[0])
	testcluster.Ping(t, vm.NS, testcluster.ExternalIP)
	connect(t, vm.NS, serveTCP(t, c))
	c.Until(t, switchImage, repository+"/kvnet-openvswitch:v9.0.0-rc.1")

	refused(t, c.Shell, "helm"+upgradeAndWait, "the published chart")
	c.Run(t, release("v9.0.0"))
	chart := "oci://" + repository + "/charts/kvnet"
	c.Run(t, outside+"helm"+strings.Replace(upgradeAndWait, "deploy/chart", chart, 1))
	c.Until(t, testcluster.Kvnet+"--version | grep -v rc", "v9.0.0")
	testcluster.Ping(t, vm.NS, testcluster.ExternalIP)
	c.Until(t, outside+"helm template "+chart+"-cleanup", `"`+repository+`/kvnet:v9.0.0"`)
}

func TestBadReleaseSettingsAreRefused(t *testing.T) {
	shell := testcluster.Tools(t)
	for settings, want := range map[string]string{
		"":                                      "REGISTRY must be",
		"REGISTRY=platform/kvnet":               "REGISTRY must be",
		"REGISTRY=oci://localhost:1":            "REGISTRY must be",
		"REGISTRY=localhost:1/Team":             "REGISTRY must be",
		"REGISTRY=localhost:1 VERSION=v1":       "VERSION must be",
		"REGISTRY=localhost:1 VERSION=v1.0.0+1": "VERSION must be",
		"REGISTRY=localhost:1 ARCH=x86_64":      "ARCH must be",
		"REGISTRY=localhost:1 HELM=missing":     "'missing' is not installed",
	} {
		refused(t, shell, "make release "+settings, want)
	}
}
