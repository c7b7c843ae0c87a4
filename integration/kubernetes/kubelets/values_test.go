package kubelets

import (
	"strings"
	"testing"

	"kvnet/integration/kubernetes/internal/testcluster"
)

const render = "helm template kvnet deploy/chart -n kvnet "

// withBGPPeer returns the flag for one BGP peer with some fields.
func withBGPPeer(fields string) string {
	return `--set-json 'bgp={"asn":4200000001,"peers":[{` + fields + `}]}'`
}

const bgpPeer = `"address":"203.0.113.1","asn":64500,"network":"outside"`

func TestBadBGPValuesAreRefused(t *testing.T) {
	tools := testcluster.Tools(t)
	for _, c := range [][2]string{
		{"--set bgp.asn=64512", "peers"},
		{withBGPPeer(bgpPeer) + " --set bgp.restartTime=long", "/bgp/restartTime"},
		{withBGPPeer(bgpPeer) + " --set bgp.restartTime=1h9m", "bgp.restartTime: 1h9m is not from 1s to 4095s"},
		{withBGPPeer(bgpPeer + `,"source":"2001:db8::/64"`), "bgp.peers[0].source"},
		{withBGPPeer(bgpPeer + `,"source":"999.1.1.1"`), "bgp.peers[0].source"},
		{withBGPPeer(bgpPeer + `,"source":"10.0.0/8"`), "/bgp/peers/0/source"},
		{withBGPPeer(bgpPeer + `},{"address":"203.0.113.1","asn":1,"network":"b"`), "bgp.peers[1].address"},
		{withBGPPeer(`"address":"fe80::1","asn":64500,"network":"outside"`), "fe80::1 is link-local"},
		{withBGPPeer(bgpPeer) + " --set servers.settings.bgp=x", "servers.settings.bgp"},
		{withBGPPeer(bgpPeer + `,"password":"x"`), "password"},
		{withBGPPeer(bgpPeer + `,"passwordSecret":{"name":"bgp"}`), "key"},
		{withBGPPeer(`"address":"router","asn":64500,"network":"outside"`), "/bgp/peers/0/address"},
		{withBGPPeer(`"address":"203.0.113.1","asn":0,"network":"outside"`), "/bgp/peers/0/asn"},
		{withBGPPeer(`"address":"203.0.113.1","asn":4200000001,"network":"outside","hops":2`), "bgp.peers[0].hops"},
		{withBGPPeer(`"address":"203.0.113.1","asn":64500,"network":"node-egress"`) + " --set nodeEgress=true", "bgp.peers[0].network"},
	} {
		refused(t, tools, render+c[0], c[1])
	}
}

func TestBadValuesAreRefused(t *testing.T) {
	tools := testcluster.Tools(t)
	tools.Run(t, "helm lint --strict deploy/chart deploy/cleanup")
	for flags, reason := range map[string]string{
		"--set gateway=gw1":    "gateway",
		"--set ports.rest=0":   "/ports/rest",
		"--set plaintext=nope": "/plaintext",
		`--set-json 'gateways=[{"network":"outside","interface":"eth1"}]'`:                    "nodes",
		`--set-json 'uplinks=[{"network":"lan"}]'`:                                            "interface",
		`--set-json 'uplinks=[{"network":"a","interface":"b","runVMs":true}]'`:                "runVMs",
		`--set-json 'gateways=[{"nodes":["a"],"network":"a","interface":"b","runVMs":"no"}]'`: "/gateways/0/runVMs",
		"--set servers.settings.log-levl=debug":                                               "log-levl",
		"--set agents.settings.guard=true":                                                    "guard",
		"--set agents.settings.capture=true":                                                  "set capture=true",
		"--set agents.connectionLogDir=log":                                                   "absolute path",
		"--set agents.settings.connection-log-max-size=5":                                     "without agents.connectionLogDir",
		"--set nodeEgressSelector.role=edge":                                                  "without nodeEgress",
		"--set openFirewall=true":                                                             "without nodeEgress",
		"--set agents.settings.egress-probe=192.0.2.1":                                        "without nodeEgress",
		"--set nodeEgress=true,agents.settings.egress-probe=example.net":                      "egress-probe",
		"--api-versions network.harvesterhci.io/v1beta1":                                      "Harvester is not supported",
		"--set openvswitch.enable=true":                                                       "enable",
		"--set image.repository=registry.example.net/kvnet:v1":                                "/image/repository",
		"--set servers.dataDir=/var":                                                          "/servers/dataDir",
		"--set servers.settings.plaintext=true":                                               "servers.settings.plaintext",
		"--set agents.settings.state-dir=/tmp":                                                "agents.settings.state-dir",
		"--set metrics.podMonitor.enabled=true,metrics.expose=false":                          "needs metrics.expose",
	} {
		refused(t, tools, render+flags, reason)
	}
}

func TestValuesReachTheManifests(t *testing.T) {
	tools := testcluster.Tools(t)
	for _, c := range []struct{ flags, want, absent string }{
		{"", `KVNET_BOOTSTRAP_EXPECT value: "3"`, "PodDisruptionBudget"},
		{"--set 'servers.nodes={a}'", `KVNET_BOOTSTRAP_EXPECT value: "1"`, ""},
		{"--set 'servers.nodes={a}'", "KVNET_JOIN", ""}, // the successor of a single server joins it
		{"--set metrics.traffic=true", `KVNET_METRICS_TRAFFIC value: "true"`, ""},
		{"--set 'legacyNamespaces={a,kvnet}'", `KVNET_LEGACY_NAMESPACES value: "kvnet,a"`, ""},
		{"--set 'legacyNamespaces={a,*}'", `KVNET_LEGACY_NAMESPACES value: "*"`, ""},
		{`--set-json 'agents.settings={"conntrack-zone-limit":2000000}'`, `KVNET_CONNTRACK_ZONE_LIMIT value: "2000000"`, ""},
		{`--set-json 'uplinks=[{"network":"lan","interface":"eth2"}]'`, `[{\"uplinks\":{\"lan\":\"eth2\"}}]`, ""},
		{"-f integration/kubernetes/values-combined.yaml", `\"runVMs\":true`, ""},
		{`--set-json 'gateways=[{"nodes":["a"],"network":"a","interface":"b","runVMs":false}]'`, `\"gateway\":\"a\"`, "runVMs"},
		{"--set existingSecret=mine,rest.existingSecret=tls", `secretName: "mine"`, "kind: Secret "},
		{"--set rest.tls=false", "value: http://127.0.0.1:8181", "kvnet-rest"},
		{"--set metrics.expose=false", `"127.0.0.1:9300"`, "name: metrics"},
		{"--set nodeEgress=true,nodeEgressSelector.role=edge", `\"nodeSelector\":{\"role\":\"edge\"}`, "kvnet-switch"},
		{"--set openvswitch.enabled=true,image.tag=v1", `image: "localhost/kvnet-openvswitch:v1"`, "KVNET_NODE_EGRESS"},
		{"--set openvswitch.enabled=true,image.tag=v1@sha256:0a", `image: "localhost/kvnet-openvswitch:v1"`, "openvswitch:v1@"},
		{"--set openvswitch.enabled=true,image.tag=v1@sha256:0a,openvswitch.image.tag=v1@sha256:0b", `"localhost/kvnet-openvswitch:v1@sha256:0b"`, ""},
		{"--set openvswitch.enabled=true,image.tag=v1@sha256:0a,openvswitch.image.repository=localhost/kvnet", "kvnet:v1@sha256:0a", `kvnet:v1"`},
		{"--set openvswitch.enabled=true", "name: kvnet-switch", "kvnet-switch-image"},
		{"--set openvswitch.enabled=true,openvswitch.image.tag=v2", `name: idle image: "localhost/kvnet-openvswitch:v2"`, ""},
		{"--set image.tag=sha256:0a", `image: "localhost/kvnet@sha256:0a"`, ""},
		{"--set openvswitch.enabled=true,openvswitch.image.repository=r:5000/ovs:v1", `image: "r:5000/ovs:v1"`, ""},
		{"--set nodeEgress=true", "KVNET_NODE_EGRESS", "KVNET_OPEN_FIREWALL"},
		{"--set nodeEgress=true,openFirewall=true", `KVNET_OPEN_FIREWALL value: "true"`, ""},
		{`--set 'nodeEgress=true,agents.settings.egress-probe=192.0.2.1\,192.0.2.2'`, `KVNET_EGRESS_PROBE value: "192.0.2.1,192.0.2.2"`, ""},
		{"--set agents.ovsRunDir=/run/openvswitch", `path: "/opt/cni/bin"`, "KVNET_CNI_OVS_RUN_DIR"},
		{"--set agents.ovsRunDir=/run/other", `KVNET_CNI_OVS_RUN_DIR value: "/run/other"`, ""},
		{"--set agents.ovsRunDir=/run/other,openvswitch.enabled=true", "--ovs-run-dir=/run/other", "/var/run/openvswitch"},
		{"", "add: [NET_ADMIN, CHOWN, DAC_OVERRIDE]", "KVNET_CAPTURE"},
		{"--set capture=true", "DAC_OVERRIDE, NET_RAW]", ""},
		{"--set capture=true,ports.capture=9000", `KVNET_CAPTURE_PORT value: "9000"`, ""},
		{"--set agents.connectionLogDir=null", "name: kvnet-agent", "/host/log"},
		{"--set agents.connectionLogDir=/var/log/kvnet", `name: log hostPath: {path: "/var/log/kvnet"`, ""},
		{"--set agents.connectionLogDir=/var/log/kvnet", `KVNET_CONNECTION_LOG_FILE value: "/host/log/connections.log"`, ""},
		{"--set bgp=null", "kind: DaemonSet", "KVNET_BGP"},
		{withBGPPeer(bgpPeer), `KVNET_BGP value: "{\"asn\":4200000001,\"peers\":[{\"address\":\"203.0.113.1\"`, "/etc/kvnet-bgp"},
		{withBGPPeer(bgpPeer + `,"passwordSecret":{"name":"s","key":"k"}`), `\"passwordFile\":\"/etc/kvnet-bgp/s/k\"`, "passwordSecret"},
		{"-s templates/quota.yaml", "system-node-critical, system-cluster-critical", ""},
		{"--set crds.enabled=false", "kind: DaemonSet", "kind: CustomResourceDefinition"},
	} {
		got := strings.Join(strings.Fields(tools.Run(t, render+c.flags)), " ")
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: no %s", c.flags, c.want)
		}
		if c.absent != "" && strings.Contains(got, c.absent) {
			t.Errorf("%s: there is %s", c.flags, c.absent)
		}
	}
}
