package rest

import (
	"strings"
	"testing"
)

func TestEveryWriteRefusesOtherOrigins(t *testing.T) {
	t.Parallel()
	l := newLab(t, func(c *Config) { c.Epochs = brokenEpochs{} })
	for _, r := range l.server.table() {
		if !r.writes() && !r.changes {
			continue
		}
		for name, value := range map[string]string{"Sec-Fetch-Site": "cross-site", "Origin": "http://other.test"} {
			got := l.send(r.method, r.path, map[string]string{"Authorization": adminAuth, "Content-Type": "text/plain", name: value}, nil)
			if got.status != 403 || !strings.HasPrefix(string(got.body), `{"code":403,"message":"cross-origin`) {
				t.Errorf("%s %s with %s: %d %s", r.method, r.path, name, got.status, got.body)
			}
		}
	}
}

func TestOriginCheckAdmitsToolsAndOwnPages(t *testing.T) {
	t.Parallel()
	leader := newLab(t, func(c *Config) { c.Diagnoser = namedServer("leader") })
	l := newLab(t, func(c *Config) {
		c.Diagnoser, c.Leader = namedServer("follower"), remoteLeader(leader.server.AnswerPassed)
	})
	own := "http://" + l.server.Addr().String()
	for status, cases := range map[int][]map[string]string{
		200: {
			{}, {"Origin": own}, {"Referer": own + "/onos/v1/docs/"}, {"Sec-Fetch-Site": "none"},
			{"Sec-Fetch-Site": "same-origin", "Origin": "https://proxy.test"},
			{"X-Forwarded-Host": "proxy.test, inner.test", "Origin": "http://proxy.test"},
		},
		403: {
			{"Sec-Fetch-Site": "same-site"}, {"Origin": "null"}, {"Referer": "http://other.test/page"},
			{"X-Forwarded-Host": "proxy.test", "Origin": "http://other.test"},
		},
	} {
		for _, headers := range cases {
			headers["Authorization"] = adminAuth
			for method, path := range map[string]string{"GET": nodesPath + "/init/all", "HEAD": nodesPath + "/init/all", "POST": ownPath + "/internals?leader=true"} {
				if got := l.send(method, path, headers, nil); got.status != status {
					t.Errorf("%s %s with %v: %d, want %d", method, path, headers, got.status, status)
				}
			}
			if got := l.send("GET", networksPath, headers, nil); got.status != 200 {
				t.Errorf("a read with %v: %d", headers, got.status)
			}
		}
	}
}
