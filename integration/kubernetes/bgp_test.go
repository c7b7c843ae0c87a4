package kubernetes

import "testing"

func TestTheAPIServerRefusesABadFloatingPool(t *testing.T) {
	w := newWorld(t)
	w.installTeamKinds()
	for spec, want := range map[string]string{
		"external: true, floatingPool: {start: 198.18.0.10, end: 198.18.0.19}":   "",
		"floatingPool: {start: 198.18.0.10, end: 198.18.0.19}":                   "needs external: true",
		"external: true, floatingPool: {start: 198.18.0.10, end: 203.0.113.9}":   "must be outside cidr",
		"external: true, floatingPool: {start: 198.18.0.10}":                     "floatingPool.end",
		"external: true, floatingPool: {start: '2001:db8::', end: 198.18.0.200}": "floatingPool.start",
	} {
		w.refuses("kubectl create --dry-run=server -f -", "---\n{apiVersion: kvnet.io/v1alpha1, kind: ProviderNetwork, metadata: {name: x}, "+
			"spec: {physicalNetwork: outside, cidr: 203.0.113.0/24, namespaceSelector: {}, "+spec+"}}", want)
	}
}

func TestTheChartRefusesABGPPasswordThatDoesNotExist(t *testing.T) {
	w := newWorld(t)
	w.sh("kubectl -n kvnet create secret generic bgp --from-literal password=x")
	for secret, want := range map[string]string{
		"{name: bgp, key: password}":   "",
		"{name: bgp, key: other}":      "bgp.peers[0].passwordSecret: namespace kvnet has no Secret bgp with the key other",
		"{name: other, key: password}": "has no Secret other",
	} {
		w.refuses("helm template kvnet ../../deploy/chart -n kvnet --dry-run=server --take-ownership --set plaintext=true -s templates/servers.yaml -f -",
			"bgp: {asn: 64512, peers: [{address: 203.0.113.1, asn: 64500, network: outside, passwordSecret: "+secret+"}]}", want)
	}
}
