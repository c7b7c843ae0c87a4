package rest

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/model"
)

func TestRulesWithoutEffectAreStoredWithAWarning(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.must(201, "POST", networksPath, networkBody("n"))
	body := func(rules string) string {
		return fmt.Sprintf(`{"name":"web","vip":"10.0.0.9","networkId":"n","rules":[%s]}`, rules)
	}
	path := networkingPath + "/loadbalancer"
	r := l.must(201, "POST", path, body(`{"protocol":"tcp","portRangeMin":80,"portRangeMax":80},{"protocol":"SCTP"},{"protocol":"icmp"},{}`))
	got := r.header.Values("Warning")
	if len(got) != 2 || !strings.Contains(got[0], "rules[1]") || !strings.Contains(got[0], "SCTP") || !strings.Contains(got[1], "rules[3]") {
		t.Errorf("Warning %q", got)
	}
	if lb := l.db.Snapshot().LoadBalancer("web"); lb == nil || len(lb.Rules) != 4 {
		t.Errorf("stored %+v", lb)
	}
	var many []string
	for i := range model.MaxLoadBalancerRules {
		many = append(many, fmt.Sprintf(`{"protocol":"p%d"}`, i))
	}
	l.must(204, "DELETE", path+"/web", "")
	r = l.must(201, "POST", path, body(strings.Join(many, ",")))
	const maxWarnings = 8
	if got := r.header.Values("Warning"); len(got) != maxWarnings+1 {
		t.Errorf("%d warnings", len(got))
	}
	r = l.must(200, "PUT", path+"/web", body(`{"protocol":"UDP","portRangeMin":53,"portRangeMax":53}`))
	if got := r.header.Values("Warning"); got != nil {
		t.Errorf("Warning %q without reason", got)
	}
}

func TestMoreMembersThanAGroupHoldsAreRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	body := func(n int) string {
		members := []string{`"10.0.0.1"`} // twice: it counts once
		for i := range n {
			members = append(members, fmt.Sprintf(`"10.0.%d.%d"`, i>>8, i&0xff))
		}
		return `{"name":"web","vip":"10.9.0.9","networkId":"n","members":[` + strings.Join(members, ",") + `]}`
	}
	path := networkingPath + "/loadbalancer"
	l.must(201, "POST", path, body(model.MaxMembers))
	r := l.must(400, "PUT", path+"/web", body(model.MaxMembers+1))
	if s := string(r.body); !strings.Contains(s, "members") || !strings.Contains(s, fmt.Sprint(model.MaxMembers)) {
		t.Errorf("%s", s)
	}
	if lb := l.db.Snapshot().LoadBalancer("web"); len(lb.Members) != model.MaxMembers {
		t.Errorf("%d members are stored", len(lb.Members))
	}
}

func TestFieldsThatONOSLacksComeBackAndGoWithAPUT(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	path := networkingPath + "/loadbalancer"
	const (
		plain = `{"name":"web","vip":"10.0.0.9","networkId":"n","members":["10.0.0.1","10.0.0.2"],"rules":[{"protocol":"TCP","portRangeMax":80,"portRangeMin":80}]}`
		rich  = `{"name":"web","vip":"10.0.0.9","networkId":"n","members":["10.0.0.1","10.0.0.2"],` +
			`"rules":[{"protocol":"TCP","portRangeMax":80,"portRangeMin":80,"targetPort":8080}],"sessionAffinity":600,` +
			`"healthCheck":{"type":"HTTP","port":8081,"path":"/up?now","interval":9,"timeout":8,"unhealthyAfter":4,"healthyAfter":1}`
		states = `,"memberStates":[{"ipAddress":"10.0.0.1","state":"UNKNOWN","reason":"not checked yet"},{"ipAddress":"10.0.0.2","state":"DOWN","reason":"connection refused"}]}`
	)
	l.must(201, "POST", path, plain)
	want := func(want string) {
		t.Helper()
		if got := string(l.must(200, "GET", path+"/web", "").body); got != want {
			t.Errorf("GET shows\n%s\nwant\n%s", got, want)
		}
		if got := string(l.must(200, "GET", path, "").body); got != `{"loadBalancers":[`+want+`]}` {
			t.Errorf("the list shows %s", got)
		}
	}
	want(plain)
	l.must(200, "PUT", path+"/web", rich+`,"memberStates":[{"state":"what a client says of it doesn't count"}]}`)
	lb := l.db.Snapshot().LoadBalancer("web")
	l.decide(&model.LoadBalancerStatus{Name: "web", Life: lb.Created, GroupID: 1, Members: lb.Members, Health: []model.MemberHealth{
		{IP: lb.Members[1], State: model.MemberDown, Reason: "connection refused"}}})
	want(rich + states)
	l.must(200, "PUT", path+"/web", plain)
	want(plain)
}

func TestWhatCannotBeMeantOfABalancerIsRefusedWithItsField(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	path := networkingPath + "/loadbalancer"
	const head = `{"name":"web","vip":"10.0.0.9","networkId":"n",`
	const tcp = `"rules":[{"protocol":"tcp","portRangeMin":80,"portRangeMax":80}],`
	for body, want := range map[string]string{
		`"rules":[{"protocol":"TCP","portRangeMin":80,"portRangeMax":81,"targetPort":8080}]`:                                                        "rules[0].targetPort is only possible for one port, not for those from 80 to 81",
		`"rules":[{"protocol":"ICMP","targetPort":8080}]`:                                                                                           `rules[0].targetPort: only TCP and UDP have ports, and not the protocol \"ICMP\"`,
		`"rules":[{"protocol":"TCP","portRangeMin":70,"portRangeMax":90},{"protocol":"tcp","portRangeMin":80,"portRangeMax":80,"targetPort":8080}]`: "rules[1].targetPort is 8080, but the range of rules[0] has port 80, too",
		`"rules":[{"protocol":"UDP","portRangeMin":80,"portRangeMax":80,"targetPort":0}]`:                                                           "rules[0].targetPort 0 is not a port from 1 to 65535",
		`"rules":[{"protocol":"TCP","portRangeMin":80,"portRangeMax":80},{"protocol":"tcp","portRangeMin":80,"portRangeMax":80,"targetPort":8080}]`: "rules[1].targetPort is 8080, but another rule forwards TCP port 80 to port 80",
		`"sessionAffinity":65536`:                                            "sessionAffinity 65536 is not a number of seconds from 0 to 65535",
		`"sessionAffinity":-1`:                                               "sessionAffinity -1",
		`"healthCheck":{}`:                                                   "healthCheck.type is required",
		`"healthCheck":{"type":"SMTP"}`:                                      `healthCheck.type \"SMTP\" is not one of TCP, HTTP, PING`,
		`"healthCheck":{"type":"TCP"}`:                                       "healthCheck.port is required in a load balancer without a rule for TCP",
		`"healthCheck":{"type":"PING","port":7}`:                             "healthCheck.port does not apply to the type PING",
		`"healthCheck":{"type":"TCP","port":65536}`:                          "healthCheck.port 65536 is not a port from 1 to 65535",
		tcp + `"healthCheck":{"type":"TCP","path":"/"}`:                      "healthCheck.path does not apply to the type TCP",
		tcp + `"healthCheck":{"type":"HTTP","path":"healthy"}`:               `healthCheck.path \"healthy\" is not the path of a URL, which begins with /`,
		tcp + `"healthCheck":{"type":"HTTP","path":"http://other.example/"}`: "is not the path of a URL",
		tcp + `"healthCheck":{"type":"HTTP","path":"/%zz"}`:                  "is not the path of a URL",
		tcp + `"healthCheck":{"type":"TCP","interval":0}`:                    "healthCheck.interval 0 is not a number from 1 to 3600",
		tcp + `"healthCheck":{"type":"TCP","timeout":61,"interval":61}`:      "healthCheck.timeout 61 is not a number from 1 to 60",
		tcp + `"healthCheck":{"type":"TCP","timeout":6}`:                     "healthCheck.timeout 6 is longer than the interval of 5 seconds",
		tcp + `"healthCheck":{"type":"TCP","unhealthyAfter":0}`:              "healthCheck.unhealthyAfter 0 is not a number from 1 to 100",
		tcp + `"healthCheck":{"type":"TCP","healthyAfter":101}`:              "healthCheck.healthyAfter 101 is not a number from 1 to 100",
	} {
		if r := l.must(400, "POST", path, head+body+"}"); !strings.Contains(string(r.body), want) {
			t.Errorf("%s is refused with\n%s\nwhich lacks\n%s", body, r.body, want)
		}
	}
	if l.db.Snapshot().LoadBalancer("web") != nil {
		t.Error("a refused balancer is stored")
	}
	for _, body := range []string{`"healthCheck":{"type":"PING"}`, tcp + `"healthCheck":{"type":"TCP","interval":1}`, `"sessionAffinity":0`} {
		l.must(201, "POST", path, head+body+"}")
		l.must(204, "DELETE", path+"/web", "")
	}
}
