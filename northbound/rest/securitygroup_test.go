package rest

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
)

const securityGroupsPath = networkingPath + "/security-group"

func TestRuleMetadataIsAcceptedAndIgnored(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	group := func(more string) string {
		return `{"id":"g","name":"g","rules":[{"id":"r","securityGroupId":"g","direction":"ingress"` + more + `}]}`
	}
	for _, field := range []string{
		`"description":"ssh"`, `"Description":1`, `"name":"ssh"`, `"_comment":"x"`, `"tags":["a"]`, `"labels":{"a":"b"}`,
		`"tenant_id":"t"`, `"projectId":"p"`, `"created_at":"2026-01-01"`, `"x-anything":true`, `"remote_group_id":null`,
	} {
		l.must(201, "POST", securityGroupsPath, group(","+field))
		l.must(200, "PUT", securityGroupsPath+"/g", group(","+field))
		if got := l.must(200, "GET", securityGroupsPath+"/g", "").body; string(got) != group("") {
			t.Errorf("%s: stored as %s", field, got)
		}
		l.must(204, "DELETE", securityGroupsPath+"/g", "")
	}
	for _, field := range []string{`"remote_group_id":"a"`, `"remoteGroupName":"a"`, `"port":22`, `"action":"deny"`, `"enabled":false`} {
		l.must(400, "POST", securityGroupsPath, group(","+field))
	}
}

func TestLegacyRuleCanOnlyBeWrittenBackUnchanged(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	const path = securityGroupsPath + "/g"
	for _, rule := range []model.SecurityGroupRule{
		{PortRangeMin: new(int32(22))},
		{PortRangeMin: new(int32(22)), Protocol: new("ANY"), RemoteIPPrefix: netip.MustParsePrefix("192.0.2.0/24")},
		{PortRangeMin: new(int32(80)), Protocol: new("SCTP")},
	} {
		rule.ID, rule.SecurityGroupID, rule.Direction, rule.PortRangeMax = "r", "g", "ingress", new(int32(22))
		if _, err := l.store.Create(t.Context(), &model.SecurityGroup{ID: "g", Name: "old", Rules: []model.SecurityGroupRule{rule}}); err != nil {
			t.Fatal(err)
		}
		stored := string(l.must(200, "GET", path+"?consistent=true", "").body)
		edited := strings.Replace(stored, "[", `[{"id":"all","securityGroupId":"g","direction":"egress"},`, 1)
		l.must(200, "PUT", path, edited)
		for from, to := range map[string]string{"22": "23", `"r"`: `"other"`, "ingress": "egress"} {
			if r := l.must(400, "PUT", path, strings.ReplaceAll(edited, from, to)); !strings.Contains(string(r.body), "rules[1]: portRangeMin") {
				t.Errorf("%s for %s: %s", to, from, r.body)
			}
		}
		if got := l.must(200, "GET", path, "").body; string(got) != edited {
			t.Errorf("stored %s, want %s", got, edited)
		}
		l.must(204, "DELETE", path, "")
		l.must(400, "POST", securityGroupsPath, stored)
	}
}
