package lint

import (
	"encoding/json"
	"testing"

	"kvnet/model"
)

func TestADenyIsReportedIfOnlyTheOtherFamilyGetsPastIt(t *testing.T) {
	const smtp4 = `{"direction":"egress","protocol":"TCP","portRangeMin":25,"remoteIpPrefix":"0.0.0.0/0"}`
	for rules, want := range map[string]int{
		smtp4: 1,
		smtp4 + `,{"direction":"egress","protocol":"6","portRangeMin":25,"etherType":"IPv6"}`:              0,
		smtp4 + `,{"direction":"egress","protocol":"TCP","portRangeMin":26,"etherType":"IPv6"}`:            2,
		smtp4 + `,{"direction":"egress","remoteIpPrefix":"fd00::/8"}`:                                      1,
		smtp4 + `,{"direction":"ingress"}`:                                                                 1,
		smtp4 + `,{"direction":"egress"}`:                                                                  0,
		`{"remoteIpPrefix":"10.0.0.0/8"}`:                                                                  0,
		`{"protocol":"ICMP","portRangeMin":8,"etherType":"IPv4"},{"protocol":"ICMPv6","portRangeMin":128}`: 0,
	} {
		p := &model.FirewallPolicy{Action: model.FirewallDeny}
		if err := json.Unmarshal([]byte("["+rules+"]"), &p.Rules); err != nil {
			t.Fatal(err)
		}
		if got := denyOfOneFamily(p); len(got) != want {
			t.Errorf("%s: got %q, want %d findings", rules, got, want)
		}
	}
}
