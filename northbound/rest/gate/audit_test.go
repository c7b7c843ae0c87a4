package gate

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"golang.org/x/time/rate"
)

func TestControlCharactersAreEscaped(t *testing.T) {
	t.Parallel()
	if got := printable("a\nb\x1b\u202e\xffü"); got != `a\nb\x1b\u202e\xffü` {
		t.Errorf("%s", got)
	}
}

// TestStrangersCantFillTheLog: lines about those who have not signed in are few,
// and the next one tells how many there were not.
func TestStrangersCantFillTheLog(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	a := NewAuditor(slog.New(slog.NewTextHandler(&log, nil)))
	logged := func(acc *Account, requests int) string {
		log.Reset()
		for range requests {
			a.Write(httptest.NewRequest(http.MethodDelete, "/n", nil), acc, "n", time.Now(), http.StatusBadRequest)
		}
		return log.String()
	}
	a.strangers = rate.NewLimiter(0, 3)
	if got := logged(nil, 10); strings.Count(got, "\n") != 3 {
		t.Errorf("want 3 lines: %s", got)
	}
	if got := logged(&Account{Name: "onos"}, 1); !strings.Contains(got, "user=onos") {
		t.Errorf("one who has signed in: %s", got)
	}
	a.strangers = rate.NewLimiter(0, 1)
	if got := logged(nil, 1); !strings.Contains(got, "missed=7") {
		t.Errorf("after 7 that were left out: %s", got)
	}
}
