package rest

import (
	"context"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/rest/internal/userstest"
)

func TestACaptureEndsWhenItsAccountIsNoLongerAnAdmin(t *testing.T) {
	t.Parallel()
	hash := userstest.Hash(t, "rocks")
	admin := "onos:" + hash + ":admin"
	for name, line := range map[string]string{
		"unchanged":    admin,
		"demoted":      "onos:" + hash + ":viewer",
		"removed":      "other:" + hash + ":admin",
		"new password": "onos:" + userstest.Hash(t, "new") + ":admin",
	} {
		t.Run(name, func(t *testing.T) {
			users := filepath.Join(t.TempDir(), "users")
			userstest.Write(t, users, admin)
			edited := make(chan struct{})
			l := newLab(t, func(c *Config) {
				c.Accounts.UsersFile = users
				c.Capturer = func(ctx context.Context, p *model.Port, q api.CaptureQuery, emit func(api.CaptureChunk) error) error {
					if err := emit(api.CaptureChunk{Pcap: []byte("start ")}); err != nil {
						return err
					}
					select {
					case <-edited:
						return fakeCapture(ctx, p, q, emit)
					case <-ctx.Done():
						return ctx.Err()
					}
				}
			})
			l.must(201, "POST", networkingPath+"/port", `{"networkId":"app","vmName":"vm1","macAddress":"02:00:00:00:00:01"}`)
			response := l.openCapture()
			defer response.Body.Close()
			userstest.Write(t, users, line)
			close(edited)
			body, err := io.ReadAll(response.Body)
			if !strings.HasPrefix(string(body), "start ") || strings.Contains(string(body), "packet") != (line == admin) {
				t.Errorf("the capture is %q, with the error %v", body, err)
			}
		})
	}
}
