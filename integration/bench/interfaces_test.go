package bench

import (
	"encoding/json"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/harness"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/openapi"
)

func hasStep(matches func(step) bool) bool {
	return slices.ContainsFunc(operations(), func(o operation) bool { return slices.ContainsFunc(o.steps, matches) })
}

// The tests of package rest keep the OpenAPI document equal to the route table.
func TestEveryRouteHasAnOperation(t *testing.T) {
	var document struct {
		Paths map[string]map[string]json.RawMessage
	}
	if err := json.Unmarshal(openapi.AllRoutes, &document); err != nil || len(document.Paths) == 0 {
		t.Fatalf("%d paths: %v", len(document.Paths), err)
	}
	for path, methods := range document.Paths {
		for method := range methods {
			if route := strings.ToUpper(method) + " " + path; !hasStep(func(x step) bool { return x.route == route }) {
				t.Errorf("no operation in interfaces_operations.go has the route %s", route)
			}
		}
	}
}

// withoutServer are the commands that ask no running server.
var withoutServer = []string{
	"agent", "server", "switch", "host", "config", "completion", "help", "explain", "cluster mark-restored", "cluster recover", "cluster restore",
}

func TestEveryCommandHasAnOperation(t *testing.T) {
	binary, err := server.Binary()
	if err != nil {
		t.Fatal(err)
	}
	var visit func(words []string)
	visit = func(words []string) {
		if slices.Contains(withoutServer, strings.Join(words, " ")) {
			return
		}
		help, err := exec.CommandContext(t.Context(), binary, append([]string{"help"}, words...)...).Output()
		if err != nil {
			t.Fatal(err)
		}
		_, list, isGroup := strings.Cut(string(help), "Available Commands:\n")
		if !isGroup && (words == nil || !hasStep(func(x step) bool { return slices.Equal(x.args[:min(len(x.args), len(words))], words) })) {
			t.Errorf("no operation in interfaces_operations.go runs kvnet %s", strings.Join(words, " "))
		}
		list, _, _ = strings.Cut(list, "\n\n")
		for line := range strings.Lines(list) {
			visit(append(slices.Clip(words), strings.Fields(line)[0]))
		}
	}
	visit(nil)
}

func TestEveryPageHasAnOperation(t *testing.T) {
	script, err := os.ReadFile("../../northbound/rest/internal/statuspage/static/main.js")
	if err != nil {
		t.Fatal(err)
	}
	var views []string
	for _, match := range regexp.MustCompile(`\['([\w-]*)', \w+View\]`).FindAllSubmatch(script, -1) {
		views = append(views, string(match[1]))
	}
	if len(views) == 0 {
		t.Fatal("main.js has no table of views")
	}
	for _, kind := range model.WantedKinds {
		if kind != model.KindAPIConfig {
			views = append(views, string(kind))
		}
	}
	for _, view := range views {
		if !slices.ContainsFunc(operations(), func(o operation) bool { return o.name == "page #/"+view }) {
			t.Errorf("no operation in interfaces_operations.go opens the page #/%s", view)
		}
	}
}

func TestEveryOperationWorksInTheUsualSite(t *testing.T) {
	harness.Long(t)
	harness.NeedRoot(t)
	binary, err := server.Binary()
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := (&Bench{Out: &out, Binary: binary, Workers: usualWorkers}).Run(harness.Context(t, 20*time.Minute), "x"); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
}
