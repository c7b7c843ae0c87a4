package rest

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"kvnet/internal/test/testenv"
	"kvnet/model"
	"kvnet/northbound/api"
)

const captureOfVM1 = ownPath + "/capture?vm=vm1"

// fakeCapture sends a header and then one packet.
func fakeCapture(_ context.Context, p *model.Port, _ api.CaptureQuery, emit func(api.CaptureChunk) error) error {
	status := api.CaptureStatus{VM: p.VMName, Node: "w1", Interface: "tap1"}
	if err := emit(api.CaptureChunk{CaptureStatus: status, Pcap: []byte("header ")}); err != nil {
		return err
	}
	status.Packets = 1
	status.Lost = 2
	status.End = api.CaptureEndCount
	status.Reason = "enough"
	return emit(api.CaptureChunk{CaptureStatus: status, Pcap: []byte("packet")})
}

// newCaptureLab has the VM vm1, and vm2 with two ports. It also returns what the server has logged since the last call.
func newCaptureLab(t *testing.T, capturer Capturer) (*lab, func() []map[string]any) {
	t.Helper()
	l, lines := audited(t, func(c *Config) { c.Capturer = capturer })
	l.must(201, "POST", networksPath, networkBody("app"))
	for _, port := range []string{
		`"vmName":"vm1","macAddress":"02:00:00:00:00:01"`,
		`"vmName":"vm2","macAddress":"02:00:00:00:00:02"`,
		`"vmName":"vm2","macAddress":"02:00:00:00:00:03"`,
	} {
		l.must(201, "POST", networkingPath+"/port", `{"networkId":"app",`+port+"}")
	}
	lines()
	return l, lines
}

// openCapture returns a response whose body may still grow.
func (l *lab) openCapture() *http.Response {
	l.t.Helper()
	request, err := http.NewRequestWithContext(l.t.Context(), http.MethodPost, "http://"+l.server.Addr().String()+captureOfVM1, nil)
	if err != nil {
		l.t.Fatal(err)
	}
	request.Header.Set("Authorization", adminAuth)
	response, err := l.client.Do(request)
	if err != nil {
		l.t.Fatal(err)
	}
	return response
}

func TestACaptureIsPcapWithItsEndInTrailers(t *testing.T) {
	t.Parallel()
	l, _ := newCaptureLab(t, fakeCapture)
	response := l.openCapture()
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if string(body) != "header packet" || response.Header.Get("Content-Type") != pcapType || err != nil {
		t.Errorf("body %q, header %v, error %v", body, response.Header, err)
	}
	for name, want := range map[string]string{"Packets": "1", "Lost": "2", "End": "count", "Reason": `"enough"`} {
		if got := response.Trailer.Get(captureTrailer + name); got != want {
			t.Errorf("the trailer %s is %q, want %q", name, got, want)
		}
	}
}

func TestOnlyAdminsCaptureAndEachAttemptIsAudited(t *testing.T) {
	t.Parallel()
	l, lines := newCaptureLab(t, fakeCapture)
	for _, c := range []struct {
		auth, user string
		status     int
		messages   string
	}{
		{"", "-", 401, "REST write"},
		{viewerAuth, "guest", 403, "REST write"},
		{adminAuth, "onos", 200, "capture started, capture ended, REST write"},
	} {
		r := l.send("POST", captureOfVM1, map[string]string{"Authorization": c.auth}, nil)
		if r.status != c.status || strings.Contains(string(r.body), "header packet") != (c.status == 200) {
			t.Errorf("%s: %d %s, want %d", c.user, r.status, r.body, c.status)
		}
		var messages []string
		for _, line := range lines() {
			messages = append(messages, line["msg"].(string))
			if line["user"] != c.user || line["from"] == nil || c.status == 200 && line["vm"] != "vm1" && line["object"] != "vm1" {
				t.Errorf("%s: the log has %v", c.user, line)
			}
		}
		if got := strings.Join(messages, ", "); got != c.messages {
			t.Errorf("%s: the log has %q, want %q", c.user, got, c.messages)
		}
	}
}

func TestTheLogHasTheRealEndAlthoughTheClientClosesAtOnce(t *testing.T) {
	t.Parallel()
	l, lines := newCaptureLab(t, func(ctx context.Context, p *model.Port, q api.CaptureQuery, emit func(api.CaptureChunk) error) error {
		defer func() { <-ctx.Done() }()
		return fakeCapture(ctx, p, q, emit)
	})
	response := l.openCapture()
	_, err := io.ReadFull(response.Body, make([]byte, len("header packet")))
	if err = errors.Join(err, response.Body.Close()); err != nil {
		t.Fatal(err)
	}
	var reason any
	testenv.Eventually(t, "the end in the log", func() error {
		for _, line := range lines() {
			if reason = line["reason"]; reason != nil {
				return nil
			}
		}
		return errors.New("there is none")
	})
	if reason != "enough" {
		t.Errorf("the reason is %q", reason)
	}
}

func TestABadCaptureIsRefusedWithFieldAndCause(t *testing.T) {
	t.Parallel()
	l, _ := newCaptureLab(t, func(context.Context, *model.Port, api.CaptureQuery, func(api.CaptureChunk) error) error {
		return errors.New("a capture has started")
	})
	for query, want := range map[string]string{
		"":                       "vm is required",
		"vm=nobody":              `vm: "nobody" is not a VM`,
		"vm=vm2":                 "matches 2 ports",
		"vm=vm1&second=5":        "second: there is no such parameter",
		"vm=vm1&seconds=601":     `seconds: "601" is not a number from 1 to 600`,
		"vm=vm1&megabytes=101":   `megabytes: "101" is not a number from 1 to 100`,
		"vm=vm1&count=0":         `count: "0" is not a number from 1`,
		"vm=vm1&snaplen=13":      `snaplen: "13" is not a number from 14`,
		"vm=vm1&tcp=65536":       `tcp: "65536" is not a number from 1 to 65535`,
		"vm=vm1&udp=":            `udp: "" is not a number`,
		"vm=vm1&icmp=maybe":      "icmp",
		"vm=vm1&tcp=1&udp=1":     "cannot be used together",
		"vm=vm1&tcp=1&icmp=true": "cannot be used together",
		"vm=vm1&format=pcapng":   `format: "pcapng" is neither`,
		"vm=vm1&tcp=22&tcp=80":   "tcp: it is given 2 times",
		"vm=vm1&tcp=22;count=1":  "query: ",
	} {
		var refusal struct{ Message string }
		r := l.call("POST", ownPath+"/capture?"+query, "")
		if err := json.Unmarshal(r.body, &refusal); err != nil || r.status != 400 || !strings.Contains(refusal.Message, want) {
			t.Errorf("%s: %d %s, want 400 with %s", query, r.status, r.body, want)
		}
	}
}

func TestACaptureThatFailsSaysWhy(t *testing.T) {
	t.Parallel()
	l, _ := newCaptureLab(t, func(_ context.Context, _ *model.Port, q api.CaptureQuery, emit func(api.CaptureChunk) error) error {
		switch q.Count {
		case 1:
			return CaptureRefusal("captures are off")
		case 2:
			return errors.New("no route")
		case 3:
			return errors.Join(emit(api.CaptureChunk{}), io.ErrUnexpectedEOF)
		}
		return errors.Join(emit(api.CaptureChunk{}), emit(api.CaptureChunk{Pcap: make([]byte, q.MaxBytes()+1)}))
	})
	for _, c := range []struct {
		query  string
		status int
		want   string
	}{
		{"count=1", 409, "captures are off"},
		{"count=2", 503, "no route"},
		{"count=3", 200, `"end":"failure","reason":"unexpected EOF"`},
		{"megabytes=1", 200, `"end":"failure","reason":"the agent exceeds the size limit"`},
	} {
		if r := l.must(c.status, "POST", captureOfVM1+"&format=jsonl&"+c.query, ""); !strings.Contains(string(r.body), c.want) {
			t.Errorf("%s: %.200s, want %s", c.query, r.body, c.want)
		}
	}
}

func TestAServerBoundsItsCapturesAndAClosedOneFreesItsSlot(t *testing.T) {
	t.Parallel()
	l, _ := newCaptureLab(t, func(ctx context.Context, _ *model.Port, _ api.CaptureQuery, emit func(api.CaptureChunk) error) error {
		if err := emit(api.CaptureChunk{Pcap: []byte("header")}); err != nil {
			return err
		}
		<-ctx.Done()
		return ctx.Err()
	})
	var last io.Closer
	for range maxCaptures {
		response := l.openCapture()
		defer response.Body.Close()
		last = response.Body
	}
	if r := l.must(409, "POST", captureOfVM1, ""); !strings.Contains(string(r.body), "16 captures already") {
		t.Errorf("the refusal is %s", r.body)
	}
	last.Close()
	testenv.Eventually(t, "a free slot", func() error {
		response := l.openCapture()
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return errors.New(response.Status)
		}
		return nil
	})
}
