package bgp

import (
	"bytes"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"testing"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
)

// restoreAsFromKubernetes replaces the data of the stopped server by a backup, and adds an object of Kubernetes.
func (s *site) restoreAsFromKubernetes(backup []byte) {
	log := slog.New(slog.DiscardHandler)
	s.NoError(os.RemoveAll(s.DataDir()))
	_, err := store.Restore(s.Ctx, bytes.NewReader(backup), store.RestoreConfig{Dir: s.DataDir(), Name: s.Server.Name, Logger: log})
	s.NoError(err)
	st, err := store.Open(s.Ctx, store.Config{Dir: s.DataDir(), Name: s.Server.Name, Listen: "127.0.0.1:0", MinFree: -1, HoldDowns: true, Logger: log}, state.New())
	s.NoError(err)
	group := &model.SecurityGroup{ID: "group", Name: "group"}
	group.Origin = model.Origin{Kind: "SecurityGroup", UID: "uid"}
	_, err = st.Put(s.Ctx, []store.Write{{New: group}})
	s.NoError(errors.Join(err, st.Close()))
}

// It is not parallel: a child that another test forks would keep the store's file locks until its exec.
func TestABackupLeavesTheRoutesAloneWhileItWaitsForKubernetes(t *testing.T) {
	forEachSuite(t, options{}, func(s *site) {
		s.addTenants(red)
		_, backup, err := s.Do(s.Ctx, http.MethodPost, "/kvnet/v1/cluster/backup", nil)
		s.NoError(err)
		s.addTenants(blue)
		s.expectRoutes("at first", red.routes(), blue.routes())

		s.NoError(s.Server.Stop())
		s.restoreAsFromKubernetes(backup)
		flags := s.Server.Args
		s.Server.Args = append(slices.Clip(flags), "--kubeconfig", s.T.TempDir()+"/missing")
		s.NoError(s.Server.Start(s.Ctx))
		s.expectOutput(s.Server, "Kubernetes has not corrected it yet", "check")
		s.expectMetric(sessionsTotal, 0, s.Server)
		s.expectRoutes("during the wait", red.routes(), blue.routes())

		s.NoError(s.Server.Stop())
		s.Server.Args = flags
		s.NoError(s.Server.Start(s.Ctx))
		s.expectRoutes("without Kubernetes", red.routes())
	})
}
