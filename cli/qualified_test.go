package cli

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestVMsAndIDsAreShownAndFoundByNamespaceAndName(t *testing.T) {
	const port = `{"vmName":"db","vmNamespace":"%s","networkId":"%[1]s/app","macAddress":"02:00:00:00:00:0%d","ipAddress":"10.0.0.5"}`
	responses := map[string]string{
		"/onos/kubevirtnetworking/port":          `{"ports":[` + fmt.Sprintf(port, "blue", 1) + "," + fmt.Sprintf(port, "green", 2) + `]}`,
		"/onos/kubevirtnetworking/network":       `{"networks":[{"networkId":"blue/app"},{"networkId":"green/app"}]}`,
		"/kvnet/v1/describe/network/green%2Fapp": `{"object":{},"origin":"Kubernetes, Network.kvnet.io green/app"}`,
		"/kvnet/v1/switches":                     `{"switches":[]}`,
	}
	s, out := sessionWith(t, func(w http.ResponseWriter, r *http.Request) {
		body, ok := responses[r.URL.EscapedPath()]
		if !ok {
			t.Errorf("unexpected request %s", r.URL)
		}
		_, _ = fmt.Fprint(w, body)
	})
	s.Format = Table
	for name, want := range map[string][]string{"blue/db": {"blue/db"}, "db": {"blue/db", "green/db"}} {
		out.Reset()
		if err := s.Get(t.Context(), ports, []string{name}); err != nil {
			t.Fatal(err)
		}
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")[1:]
		if len(lines) != len(want) || !strings.HasPrefix(lines[len(lines)-1], want[len(want)-1]+" ") {
			t.Errorf("get port %s:\n%swant %q", name, out, want)
		}
	}
	if err := s.Get(t.Context(), ports, []string{"red/db"}); err == nil {
		t.Error("a VM of a namespace without VMs was found")
	}
	if err := s.Describe(t.Context(), networks, []string{"green/app"}); err != nil || !strings.Contains(out.String(), "Spec (from Kubernetes, Network.kvnet.io green/app") {
		t.Errorf("describe: %v\n%s", err, out)
	}
}

func TestAVMFromAFileIsFoundInTheNamespaceOfItsNetwork(t *testing.T) {
	const port = `{"vmName":"db","networkId":"%s/app","macAddress":"02:00:00:00:00:0%d"}`
	s, out := sessionWith(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"ports":[`+port+","+port+`]}`, "blue", 1, "green", 2)
	})
	s.Format = Name
	if err := s.Get(t.Context(), ports, []string{"green/db"}); err != nil || out.String() != "port/02:00:00:00:00:02\n" {
		t.Errorf("%q, %v", out, err)
	}
}
