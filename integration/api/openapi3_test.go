package api

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/oapi-codegen/oapi-codegen/v2/pkg/codegen"
	_ "github.com/oapi-codegen/runtime" // the generated client needs it, and is built without a network

	"kvnet/integration/server"
)

func readOpenAPI3(t *testing.T, srv *server.Server) *openapi3.T {
	t.Helper()
	var text json.RawMessage
	if err := srv.Read(t.Context(), "/kvnet/v1/openapi.json", &text); err != nil {
		t.Fatal(err)
	}
	doc, err := openapi3.NewLoader().LoadFromData(text)
	if err != nil {
		t.Fatal(err)
	}
	return doc
}

func TestAGeneratedClientBuildsATenant(t *testing.T) {
	t.Parallel()
	srv := startServer(t)
	client, err := codegen.Generate(readOpenAPI3(t, srv), codegen.Configuration{
		PackageName: "main", Generate: codegen.GenerateOptions{Client: true, Models: true},
	})
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.ReadFile("testdata/tenant.go")
	if err != nil {
		t.Fatal(err)
	}
	dir, args := t.TempDir(), []string{"run", "-race=false"}
	for name, text := range map[string][]byte{"client.go": []byte(client), "tenant.go": program} {
		args = append(args, filepath.Join(dir, name))
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, "go", append(args, "http://"+srv.REST)...).CombinedOutput()
	want := regexp.MustCompile(`^segment \d+\nmac (\w\w:){5}\w\w\nexternal 203\.0\.113\.1\d\d\nport 10\.10\.0\.\d\d\nvip 10\.10\.0\.\d\d\nfloating 203\.0\.113\.1\d\d\n` +
		`taken 409\noutdated 412\n$`)
	if err != nil || !want.Match(out) {
		t.Errorf("error %v, and\n%s\nwant %s", err, out, want)
	}
}

func TestOpenAPI3HasEachRouteOnce(t *testing.T) {
	t.Parallel()
	srv := startServer(t)
	want := map[string]string{}
	for _, op := range pageOperations(t, srv) {
		if route := op.method + " " + op.path; want[route] == "" { // a repeat for the examples follows its original
			want[route] = op.ID
		}
	}
	got := map[string]string{}
	for path, item := range readOpenAPI3(t, srv).Paths.Map() {
		for method, op := range item.Operations() {
			got[method+" "+path] = op.OperationID
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("the operations are\n%v\nwant\n%v", got, want)
	}
}

func TestOpenAPI3HasETagsWhereTheServerHasThem(t *testing.T) {
	t.Parallel()
	srv := startServer(t)
	doc := readOpenAPI3(t, srv)
	for _, op := range pageOperations(t, srv) {
		if op.ID == "streamEvents" || slices.Contains(notPrefilled, op.ID) || slices.Contains(op.Tags, "docs") { // the page's files have ETags for caches
			continue
		}
		described := doc.Paths.Value(op.path).GetOperation(op.method)
		target, body := op.request()
		status, header, _ := exchange(t, srv, op.method, target, http.Header{"If-Match": {`"0"`}}, body)
		refused := status == http.StatusPreconditionFailed
		if takes := described.Parameters.GetByInAndName("header", "If-Match") != nil; takes != refused {
			t.Errorf("%s: an outdated If-Match gets %d, and that header is described: %t", op.ID, status, takes)
		}
		response := described.Responses.Status(status)
		if response == nil {
			t.Errorf("%s: status %d is not described", op.ID, status)
		} else if has := response.Value.Headers["ETag"] != nil; has != (header.Get("ETag") != "") {
			t.Errorf("%s: the ETag is %q, and that header is described: %t", op.ID, header.Get("ETag"), has)
		}
		if refused {
			send(t, srv, op.method, target, body) // later examples depend on it
		}
	}
}

func TestOpenAPI3RequiresOnlyWhatTheServerRequires(t *testing.T) {
	t.Parallel()
	srv := startServer(t)
	tried := 0
	for path, item := range readOpenAPI3(t, srv).Paths.Map() {
		if item.Post == nil || item.Post.RequestBody == nil {
			continue
		}
		body := item.Post.RequestBody.Value.Content["application/json"]
		withoutEachRequiredField(body.Schema.Value, body.Example, func(field string) {
			tried++
			status, answer, err := srv.Do(t.Context(), http.MethodPost, path+"?allocate=true", body.Example)
			if err != nil || status != http.StatusBadRequest || !strings.Contains(string(answer), field) {
				t.Errorf("POST %s without %s: %d %s (error %v)", path, field, status, answer, err)
			}
		})
	}
	if tried == 0 {
		t.Error("no field is required")
	}
}

// withoutEachRequiredField calls f while one required field is missing from a JSON value, at any depth.
func withoutEachRequiredField(schema *openapi3.Schema, value any, f func(field string)) {
	if len(schema.AllOf) == 1 { // a reference with a description
		schema = schema.AllOf[0].Value
	}
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			withoutEachRequiredField(schema.Items.Value, item, f)
		}
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(value)) {
			field := value[name]
			if slices.Contains(schema.Required, name) {
				delete(value, name)
				f(name)
				value[name] = field
			}
			if property := schema.Properties[name]; property != nil { // the body within a transaction may be any object
				withoutEachRequiredField(property.Value, field, f)
			}
		}
	}
}
