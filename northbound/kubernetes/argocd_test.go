package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	lua "github.com/yuin/gopher-lua"
	"sigs.k8s.io/yaml"

	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// luaLiteral writes decoded JSON as Lua.
func luaLiteral(value any) string {
	var parts []string
	switch value := value.(type) {
	case nil:
		return "nil"
	case map[string]any:
		for key, field := range value {
			parts = append(parts, fmt.Sprintf("[%q] = %s", key, luaLiteral(field)))
		}
	case []any:
		for _, item := range value {
			parts = append(parts, luaLiteral(item))
		}
	default:
		return fmt.Sprintf("%#v", value)
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// argoHealth runs the script in Argo CD's interpreter, without the libraries that Argo CD withholds.
func argoHealth(t *testing.T, kind team.Kind, generation int64, status string) string {
	var patch struct{ Data map[string]string }
	var scripts map[string]map[string]string
	var decoded any
	if err := errors.Join(yaml.Unmarshal([]byte(example(t, "../argocd/health.yaml")), &patch), json.Unmarshal([]byte(status), &decoded)); err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal([]byte(patch.Data["resource.customizations"]), &scripts); err != nil {
		t.Fatal(err)
	}
	vm := lua.NewState(lua.Options{SkipOpenLibs: true})
	defer vm.Close()
	lua.OpenBase(vm)
	object := fmt.Sprintf("obj = {kind = %q, metadata = {generation = %d}, status = %s}\n", kind, generation, luaLiteral(decoded))
	if err := vm.DoString(object + scripts["kvnet.io/*"]["health.lua"]); err != nil {
		t.Fatal(err)
	}
	return vm.GetField(vm.Get(-1), "status").String()
}

func TestTheHealthScriptForArgoCD(t *testing.T) {
	l := newTeamLab(t)
	l.apply("blue", example(t, "team.yaml"), stoppedYAML("web-1", "app"),
		teamYAML(team.KindRouter, "early", "{networks: [missing]}"), teamYAML(team.KindRouter, "second", "{networks: [app]}"))
	for _, c := range []struct {
		kind       team.Kind
		path, want string
	}{
		{team.KindNetwork, "blue/app", "Healthy"},
		{team.KindFloatingIP, "blue/web-1", "Suspended"},
		{team.KindRouter, "blue/early", "Progressing"},
		{team.KindRouter, "blue/second", "Degraded"},
	} {
		generation := l.latest().At(source.TeamKinds[c.kind], c.path).Generation
		status := l.status(c.kind, c.path)
		if got := argoHealth(t, c.kind, generation, status); got != c.want {
			t.Errorf("%s is %s, want %s: %s", c.path, got, c.want, status)
		}
		for _, stale := range []string{status, "null", `{"observedGeneration":-1}`} {
			if got := argoHealth(t, c.kind, generation+1, stale); got != "Progressing" {
				t.Errorf("a changed %s is %s: %s", c.path, got, stale)
			}
		}
	}
}
