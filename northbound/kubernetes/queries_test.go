package kubernetes

import (
	"slices"
	"testing"

	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

func TestTheAdministratorLearnsWhatTeamsWaitFor(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	l.populate("red", 1)
	if got := l.teams.missing(l.latest().Snapshot); len(got) > 0 {
		t.Fatalf("the examples lack %v", got)
	}
	l.delete(source.TeamKinds[team.KindProviderNetwork], "outside")
	l.apply("red", teamYAML(team.KindSecurityGroup, "typo", "{vmSelector: {}, ingress: [{securityGroup: gone}]}"))
	want := []Refused{
		{Object: "ProviderNetwork outside", Reason: "it does not exist, and is needed by Router blue/edge, Router red/edge", Warning: true},
		{Object: "SecurityGroup red/gone", Reason: "it does not exist, and is needed by SecurityGroup red/typo", Warning: true},
	}
	if got := l.teams.missing(l.latest().Snapshot); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestCheckNamesAFieldAsTheTeamWroteIt(t *testing.T) {
	l := newTeamLab(t)
	l.apply("red", teamYAML(team.KindSecurityGroup, "odd", "{vmSelector: {}, ingress: [{}], egress: [{cidr: 0.0.0.0/32}]}"))
	if got := l.fieldName(l.db.Snapshot().SecurityGroup("red/odd"), "rules[1].remoteIpPrefix"); got != "egress[0].cidr" {
		t.Errorf("the field is called %s", got)
	}
}
