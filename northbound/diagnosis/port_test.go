package diagnosis

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

// What security groups mean for a VM depends on the settings, and on how old the store is.
func TestWhatSecurityGroupsMeanForAPortIsSaidSo(t *testing.T) {
	allowed := []netip.Prefix{netip.MustParsePrefix("10.0.0.9/32")}
	for _, c := range []struct {
		policy model.Policy
		port   model.Port
		want   string
	}{
		{model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true}, model.Port{AllowedAddresses: allowed}, "no security group, so its VM has no traffic but DHCP and ARP"},
		{model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true}, model.Port{SecurityGroups: []string{"g"}, AllowedAddresses: allowed}, ""},
		{model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true}, model.Port{SecurityGroups: []string{"x"}}, "there is no security group x yet"},
		{model.Policy{SecurityGroups: model.SecurityGroupsOff}, model.Port{SecurityGroups: []string{"g"}}, "securityGroups have no effect: --security-groups is false"},
		{model.Policy{SecurityGroups: model.SecurityGroupsOff}, model.Port{}, ""},
		{model.Policy{SecurityGroups: model.SecurityGroupsOff}, model.Port{AllowedAddresses: allowed}, "restrict nothing: --guard is false"},
	} {
		db := state.New()
		var events []state.Event
		for _, o := range []model.Object{&c.policy, &model.SecurityGroup{ID: "g"}, &model.Network{ID: "n"}} {
			events = append(events, state.Event{Kind: o.Kind(), Key: o.Key(), Object: o})
		}
		if err := db.Apply(1, events); err != nil {
			t.Fatal(err)
		}
		c.port.IP, c.port.NetworkID, c.port.DeviceID = netip.MustParseAddr("10.0.0.5"), "n", "of:00000000000000a1"
		got := strings.Join(Warnings(db.Snapshot(), &c.port), "\n")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v with %+v: %q, want %q", c.port, c.policy, got, c.want)
		}
	}
}

func TestWarnsOfADeviceIDThatNamesNoNode(t *testing.T) {
	db := state.New()
	if err := db.Replace(1, []model.Object{
		&model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true}, &model.Network{ID: "n"},
		&model.Node{Hostname: "w1", Type: model.NodeWorker, IntegrationBridge: "of:00000000000000a1"},
	}); err != nil {
		t.Fatal(err)
	}
	for device, want := range map[model.DeviceID]bool{"of:00000000000000a1": false, "of:00000000000000a2": true} {
		got := strings.Join(Warnings(db.Snapshot(), &model.Port{NetworkID: "n", DeviceID: device}), "\n")
		if strings.Contains(got, "is no node's integrationBridge") != want {
			t.Errorf("deviceId %s: warnings %q, want one about it: %t", device, got, want)
		}
	}
}
