package cli

import (
	"context"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	kvstore "kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/client"
	"kvnet/northbound/rest"
)

// noQuorum is the store of a server that is cut off from the others.
type noQuorum struct{ rest.Store }

func (noQuorum) Linearizable(context.Context) (int64, error) { return 0, kvstore.ErrNoQuorum }

// cutOff returns the URL of a second server, which has the present objects and learns of no later write.
func (l *liveServer) cutOff() string {
	l.t.Helper()
	var objects []model.Object
	for _, kind := range model.WantedKinds {
		objects = slices.AppendSeq(objects, l.db.Snapshot().Objects(kind))
	}
	db := state.New()
	if err := db.Replace(l.db.Snapshot().Revision(), objects); err != nil {
		l.t.Fatal(err)
	}
	server, err := rest.New(rest.Config{Listen: "127.0.0.1:0", MetricsListen: "-", Store: noQuorum{l.store}, DB: db, Inspector: noInspector{},
		Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		l.t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- server.Serve(l.t.Context()) }()
	l.t.Cleanup(func() {
		if err := <-served; err != nil {
			l.t.Error(err)
		}
	})
	return "http://" + server.Addr().String()
}

func TestNoCommandThatWritesTrustsAServerThatIsCutOff(t *testing.T) {
	const right = "{networks: [{name: app, cidr: 10.1.0.0/24, mtu: 1400}], nodes: [{hostname: w, managementIp: 192.0.2.1}]}"
	const mistake = "{networks: [{name: app, cidr: 10.1.0.0/24, mtu: 1300}], security-groups: [{name: open}]}"
	l := startServer(t)
	l.expect(l.apply(right), "network/app created")
	outdated := l.admin.WithServers(l.cutOff())
	l.expect(l.apply(mistake), "network/app configured")

	for name, cmd := range map[string]command{
		"apply":        l.apply(right),
		"diff":         l.diff(right),
		"delete":       func(s Session) error { return s.Delete(t.Context(), securityGroups, []string{"open"}) },
		"delete --all": func(s Session) error { return s.DeleteKinds(t.Context(), []*Kind{securityGroups}) },
		"delete -f":    l.withFile("security-groups: [{name: open}]", Session.DeleteAll),
		"edit": func(s Session) error {
			return s.Edit(t.Context(), networks, []string{"app"}, func(file string) error { return os.Truncate(file, 0) })
		},
		"an unchanged node": func(s Session) error {
			node, err := client.Nodes.Get(t.Context(), s.Client, "w")
			if err != nil {
				t.Fatal(err)
			}
			_, err = client.Nodes.Update(t.Context(), s.Client, "w", node)
			return err
		},
	} {
		if out, _, err := l.run(outdated, "", cmd); !client.Refused(err, http.StatusServiceUnavailable) {
			t.Errorf("%s: %v, want 503\n%s", name, err, out)
		}
	}
	out, _, err := l.run(l.admin.WithServers(outdated.URL, l.admin.URL), "", l.apply(right))
	if err != nil || !strings.Contains(out, "network/app configured") {
		t.Errorf("apply with a second server: %v\n%s", err, out)
	}
}
