package api_test

import (
	"encoding/json"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/api"
)

func TestACopyOfARuleWithAPeerNeverAdmitsEverybody(t *testing.T) {
	peer := model.PeerSelector{Namespaces: "env=prod", VMs: "app=web"}
	group, _ := json.Marshal(api.SecurityGroupOf(&model.SecurityGroup{ID: "db", Rules: []model.SecurityGroupRule{{Direction: "ingress", Peer: peer}}}))
	policy, _ := json.Marshal(api.FirewallPolicyOf(&model.FirewallPolicy{Name: "p", Action: model.FirewallAllow, Rules: []model.FirewallRule{{Direction: "ingress", Peer: peer}}}))
	const shown = `,"peer":"VMs with app=web in namespaces with env=prod"`
	if !strings.Contains(string(group), shown) || !strings.Contains(string(policy), shown) {
		t.Fatalf("responses do not show the peer: %s %s", group, policy)
	}
	_, ofGroup := api.Decode[api.SecurityGroup](group)
	_, ofPolicy := api.Decode[api.FirewallPolicy](policy)
	for _, err := range []error{ofGroup, ofPolicy} {
		if err == nil || !strings.Contains(err.Error(), "rules[0].peer is read-only") {
			t.Errorf("a request with peer gets %v", err)
		}
	}
	// ONOS's clients drop the fields that they do not know.
	copied, err := api.Decode[api.SecurityGroup]([]byte(strings.Replace(string(group), shown, "", 1)))
	if err != nil || copied.Apply(nil).(*model.SecurityGroup).Lists()[0].IsForAllPeers() {
		t.Errorf("a copy without the field admits everybody: %v", err)
	}
}
