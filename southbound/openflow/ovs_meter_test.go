package openflow_test

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"testing"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

func TestMetersAreAddedAndDeletedWithTheirRules(t *testing.T) {
	t.Parallel()
	ovs, _, s := real(t)
	const id = flow.MeterIDMin + 7
	if err := s.SendAll(until(t), []openflow.Message{openflow.AddMeter(id, 50), openflow.ModifyMeter(id, 100)}); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(strings.Fields(ovs.Ofctl("dump-meters", "br0")), " "); !strings.HasSuffix(got, "meter=1795162119 pktps bands= type=drop rate=100") {
		t.Errorf("meters: %s", got)
	}
	if err := s.Bundle(until(t), []openflow.Message{add(t, 1, flow.Meter{ID: id}, output(1)), add(t, 2, output(1))}); err != nil {
		t.Fatal(err)
	}
	if err := s.SendAll(until(t), []openflow.Message{openflow.DeleteMeter(id)}); err != nil {
		t.Fatal(err)
	}
	if left := ovs.Flows("br0"); len(left) != 1 || strings.Contains(left[0], "meter") {
		t.Errorf("after the meter was deleted: %q", left)
	}
	if err := s.Bundle(until(t), []openflow.Message{openflow.AddMeter(id, 100)}); err == nil {
		t.Error("a meter can be part of a bundle")
	}
}

func TestRefusedMessagesAreNamedAndTheOthersCount(t *testing.T) {
	t.Parallel()
	ovs, _, s := real(t)
	var refused *openflow.BundleError
	err := s.SendAll(until(t), []openflow.Message{openflow.AddMeter(1, 100), openflow.AddMeter(1, 100), openflow.AddMeter(2, 100)})
	if !errors.As(err, &refused) || len(refused.Refused) != 1 || refused.Refused[0].Index != 1 || !strings.Contains(refused.Refused[0].Text, "METER_EXISTS") {
		t.Errorf("error %v", err)
	}
	if got := ovs.Ofctl("dump-meters", "br0"); strings.Count(got, "meter=") != 2 {
		t.Errorf("meters: %s", got)
	}
}

// A rule may be sent ahead of its bundle before its meter is there.
func TestMeterIsNeededWhenTheBundleIsCommitted(t *testing.T) {
	t.Parallel()
	_, _, s := real(t)
	rules := []openflow.Message{add(t, 1, flow.Meter{ID: 3}, output(1)), add(t, 2, output(1))}
	b := s.Start(len(rules))
	b.Send(rules)
	if err := s.SendAll(until(t), []openflow.Message{openflow.AddMeter(3, 100)}); err != nil {
		t.Fatal(err)
	}
	if err := s.Finish(until(t), b, rules); err != nil {
		t.Error(err)
	}
}

func TestMetersAreReadAsTheyWereSet(t *testing.T) {
	t.Parallel()
	ovs, _, s := real(t)
	want := []openflow.MeterConfig{
		openflow.ConfigOf(flow.Meter{ID: 1, Kbps: 10_000}), openflow.ConfigOf(flow.Meter{ID: 2, Kbps: 1_000_000_000}), openflow.ConfigOf(flow.Meter{ID: 3}),
	}
	for _, c := range want {
		if err := s.SendAll(until(t), openflow.SetMeter(c)); err != nil {
			t.Fatal(err)
		}
	}
	if got := strings.Join(strings.Fields(ovs.Ofctl("dump-meters", "br0")), " "); !strings.Contains(got, "meter=1 kbps burst stats bands= type=drop rate=10000 burst_size=8000") {
		t.Errorf("meters: %s", got)
	}
	ovs.Ofctl("add-meter", "br0", "meter=4,kbps,band=type=drop,rate=1,type=drop,rate=2")
	want = append(want, openflow.MeterConfig{ID: 4, Flags: 1})
	got, err := s.Meters(until(t))
	slices.SortFunc(got, func(a, b openflow.MeterConfig) int { return cmp.Compare(a.ID, b.ID) })
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("read %+v, %v; want %+v", got, err, want)
	}
}
