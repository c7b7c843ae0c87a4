package rest

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"kvnet/model"
)

// createLongNetworks makes the list of networks longer than 1 MiB.
func (l *lab) createLongNetworks() {
	l.t.Helper()
	for i := range 1 << 20 / model.MaxText {
		id := fmt.Sprint("big", i)
		l.must(201, "POST", networksPath, strings.Replace(networkBody(id), `"name":"`+id+`"`, `"name":"`+strings.Repeat("x", model.MaxText)+`"`, 1))
	}
}

// TestLongAnswersNeedRoom: without room a long answer is refused, a short one isn't.
func TestLongAnswersNeedRoom(t *testing.T) {
	t.Parallel()
	l := newLab(t, func(c *Config) { c.Limits.Wait = 20 * time.Millisecond })
	l.must(201, "POST", networksPath, networkBody("n"))
	l.createLongNetworks()
	leave, ok := l.server.outbox.Enter(t.Context(), int(l.server.limits.Answers))
	if !ok {
		t.Fatal("the outbox is not empty")
	}
	if r := l.must(503, "GET", networksPath, ""); r.header.Get("Retry-After") == "" || !bytes.Contains(r.body, []byte(`"code":503`)) {
		t.Errorf("%v %s", r.header, r.body)
	}
	l.must(200, "GET", networksPath+"/n", "")
	leave()
	l.must(200, "GET", networksPath, "")
}

// TestAnswersThatAreNotTakenHoldRoom: and give it back when their client goes.
func TestAnswersThatAreNotTakenHoldRoom(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.createLongNetworks()
	noWait, cancel := context.WithCancel(t.Context())
	cancel()
	empty := func() bool {
		leave, all := l.server.outbox.Enter(noWait, int(l.server.limits.Answers))
		if all {
			leave()
		}
		return all
	}
	c := l.slow(strings.Repeat("GET "+networksPath+" HTTP/1.1\r\nHost: x\r\nAuthorization: "+adminAuth+"\r\n\r\n", 50))
	eventually(t, "an answer holds room", func() bool { return !empty() })
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the room is given back", empty)
}
