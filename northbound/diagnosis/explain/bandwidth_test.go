package explain

import (
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/api"
)

func TestTraceNamesBandwidthLimitsAndReadsTheSameOtherwise(t *testing.T) {
	steps := func(limited bool, to string) (limits, others []string) {
		s := routedSite()
		if limited {
			s.network.Bandwidth = model.Bandwidth{IngressKbps: new(int32(500)), EgressKbps: new(int32(500))}
			s.a.Bandwidth.EgressKbps = new(int32(12_500))
			s.router.Bandwidth = model.Bandwidth{IngressKbps: new(int32(2_000_000)), EgressKbps: new(int32(1_000_000))}
		}
		got, err := Trace(t.Context(), s.sources(t), api.TraceQuery{From: "a", To: to, Protocol: model.ProtocolTCP, Port: 80})
		if err != nil || !got.Works {
			t.Fatalf("to %s: works %t, error %v", to, got.Works, err)
		}
		for _, step := range slices.Concat(got.Request.Steps, got.Answer.Steps) {
			if text, ok := strings.CutPrefix(step.Does, "bandwidth: "); ok && !step.Minor {
				limits = append(limits, text)
			} else {
				others = append(others, step.Does)
			}
		}
		return limits, others
	}
	const from, to = "traffic from VM a is limited to 12.5 Mbit/s", "traffic to VM a is limited to 500 kbit/s, the default of network n"
	for destination, want := range map[string][]string{
		"b":           {from, to},
		"203.0.113.5": {from, "external traffic from router r is limited to 1 Gbit/s", "external traffic to router r is limited to 2 Gbit/s", to},
	} {
		limits, others := steps(true, destination)
		if !slices.Equal(limits, want) {
			t.Errorf("to %s: the limits are %q, want %q", destination, limits, want)
		}
		if none, unlimited := steps(false, destination); len(none) > 0 || !slices.Equal(others, unlimited) {
			t.Errorf("to %s: with limits\n%s\nwithout\n%s", destination, strings.Join(others, "\n"), strings.Join(append(unlimited, none...), "\n"))
		}
	}
}
