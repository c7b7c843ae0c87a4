package bgp

import (
	"net/http"
	"os"
	"strings"
	"testing"
)

func TestAPasswordIsInNoLogOrSupportBundle(t *testing.T) {
	t.Parallel()
	s := newSite(t, frr, options{})
	s.expectMetric(sessionUp, 1, s.Server)
	// A support bundle has the settings, the log and the metrics of this response.
	_, internals, err := s.Do(s.Ctx, http.MethodPost, "/kvnet/v1/internals", nil)
	s.NoError(err)
	log, err := os.ReadFile(s.LogFile())
	s.NoError(err)
	if text := string(internals) + string(log); !strings.Contains(text, s.passwordFile) || strings.Contains(text, password) {
		t.Errorf("the internals and the log must name the password's file, and no password:\n%s", text)
	}
}
