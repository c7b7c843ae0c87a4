package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/handlers"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// askBandwidth writes a VM whose annotation has a bandwidth, and returns the limits in force.
func (l *teamLab) askBandwidth(namespace, network, bandwidth string) string {
	name := network[strings.IndexByte(network, '/')+1:]
	l.apply(namespace, instanceYAML("vm", network, fmt.Sprintf("02:00:00:00:07:%02x", len(namespace)), true,
		fmt.Sprintf(`annotations: {interfaces: '[{"network":%q,"bandwidth":%s}]'}`, name, bandwidth)))
	return l.rates(namespace)
}

func (l *teamLab) rates(namespace string) string {
	p := l.port(namespace, "vm")
	if p == nil {
		return "no port: " + l.events()
	}
	return fmt.Sprint(handlers.RatesOf(l.db.Snapshot().View, p))
}

func TestAVMOverridesItsNetworksBandwidthAndKeepsItsOwnWhileTheAnnotationIsInvalid(t *testing.T) {
	l := newTeamLab(t)
	l.apply("", namespaceYAML("blue", "{}"))
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, bandwidth: {ingress: 100M, egress: 1Mi}}"))
	wantEqual(t, "the default", l.askBandwidth("blue", "app", `{}`), "{100 Mbit/s 1.049 Mbit/s}")
	const own = "{2.5 Gbit/s unlimited}"
	wantEqual(t, "its own", l.askBandwidth("blue", "app", `{"ingress":"2.5G","egress":"0"}`), own)
	for bad, want := range map[string]string{
		`{"ingress":"10Mbit"}`:     `[0].bandwidth.ingress "10Mbit" is not a quantity of bits per second`,
		`{"egress":"1e999999999"}`: "is not a quantity",
		`{"egress":"100"}`:         "[0].bandwidth.egress 100 is not from 1k to 1T",
		`{"egress":"2T"}`:          "2T is not from 1k to 1T",
		`{"egressKbps":"5"}`:       "[0].bandwidth has other fields than ingress and egress",
		`"10M"`:                    "[0].bandwidth is not an object",
	} {
		wantEqual(t, bad, l.askBandwidth("blue", "app", bad), own)
		l.refused(strings.Join(l.latest().At(source.Instances, "blue/vm").Warnings.Texts(), "; "), want)
	}
	wantEqual(t, "with broken JSON", l.askBandwidth("blue", "app", `{`), own)

	l.askBandwidth("blue", "app", `{}`)
	l.apply("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.10.0.0/24, bandwidth: {ingress: '10'}}"))
	l.wantStatus(team.KindNetwork, "blue/app", "bandwidth.ingress 10 is not from 1k to 1T")
	wantEqual(t, "with an invalid Network", l.rates("blue"), "{100 Mbit/s 1.049 Mbit/s}")
}

func TestAGuestInANetworkCanOnlyLowerItsBandwidth(t *testing.T) {
	l := newTeamLab(t)
	lan := func(bandwidth string) {
		l.apply("", teamYAML(team.KindProviderNetwork, "lan", "{physicalNetwork: lan, cidr: 192.168.7.0/24, pool: {start: 192.168.7.2, end: 192.168.7.254}, namespaceSelector: {}, bandwidth: "+bandwidth+"}"))
	}
	l.apply("", namespaceYAML("red", "{}"))
	lan("{ingress: 100M, egress: 100M}")
	wantEqual(t, "higher", l.askBandwidth("red", "lan", `{"ingress":"1G","egress":"0"}`), "{100 Mbit/s 100 Mbit/s}")
	l.refused(l.events(), "bandwidth.egress is refused", "allows at most 100 Mbit/s")
	wantEqual(t, "lower", l.askBandwidth("red", "lan", `{"ingress":"50M"}`), "{50 Mbit/s 100 Mbit/s}")
	lan("{ingress: 10M}")
	wantEqual(t, "after the owner has lowered it", l.rates("red"), "{10 Mbit/s unlimited}")
}

func TestEveryRouterOfAProviderNetworkHasItsCeiling(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	outside := func(fields string) {
		l.apply("", strings.Replace(example(t, "provider-network.yaml"), "namespaceSelector: {}", "namespaceSelector: {}\n  "+fields, 1))
	}
	rates := func(router string) string { return fmt.Sprint(l.db.Snapshot().Router(router).Bandwidth.Rates()) }
	const ceiling = "{1 Gbit/s 200 Mbit/s}"
	outside("routerBandwidth: {ingress: 1G, egress: 200M}")
	wantEqual(t, "an existing router", rates("blue/edge"), ceiling)
	l.wantStatus(team.KindRouter, "blue/edge", `"bandwidth":{"ingress":"1G","egress":"200M"}`)

	l.apply("blue", teamYAML(team.KindRouter, "edge", "{networks: [app, 'a/b'], external: outside, bandwidth: {egress: 1T}}"))
	wantEqual(t, "an invalid Router", rates("blue/edge"), ceiling)

	for _, invalid := range []string{"{egress: '5'}", "5"} {
		outside("routerBandwidth: " + invalid)
		l.apply("blue", teamYAML(team.KindRouter, "new", "{networks: [], external: outside}"))
		wantEqual(t, "while the ceiling is "+invalid, rates("blue/edge"), ceiling)
		l.wantStatus(team.KindRouter, "blue/new", "a valid routerBandwidth", `"externalAddress":null`)
	}

	outside("bandwidth: {egress: 1M}")
	wantEqual(t, "without a ceiling", rates("blue/edge")+rates("blue/new"), "{unlimited unlimited}{unlimited unlimited}")
	l.wantStatus(team.KindRouter, "blue/edge", `"bandwidth":null`)
	l.refused(l.events()+l.status(team.KindProviderNetwork, "outside"), "bandwidth has no effect")
}
