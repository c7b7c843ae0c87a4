package kubernetes

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"kvnet/integration/harness"
	"kvnet/integration/server"
)

// The API server prunes and defaults what kubectl sends, so a finding may not survive the way.
func TestEachExampleOfACheckGetsItsEvent(t *testing.T) {
	w := newWorldWith(t, server.Config{SecurityGroups: server.Default}, true)
	var all struct {
		Examples []struct {
			Check, Says, Needs string
			Objects            []unstructured.Unstructured
		}
	}
	text, err := os.ReadFile(recorded + "checks/examples.yaml")
	if err = errors.Join(err, yaml.Unmarshal(text, &all)); err != nil {
		t.Fatal(err)
	}
	var first, last string
	wanted := map[*regexp.Regexp]string{}
	for i, e := range all.Examples {
		if e.Needs != "" {
			continue
		}
		namespace := fmt.Sprint("example-", i)
		first += fmt.Sprintf("---\n{apiVersion: v1, kind: Namespace, metadata: {name: %s}}\n", namespace)
		for j, u := range e.Objects {
			u.SetNamespace(namespace) // kubectl drops it where a kind has none
			manifest, err := u.MarshalJSON()
			if err != nil {
				t.Fatal(err)
			}
			if j < len(e.Objects)-1 {
				first += "---\n" + string(manifest)
				continue
			}
			last += "---\n" + string(manifest)
			wanted[regexp.MustCompile(fmt.Sprintf(`(?m)^(%s|default) %s %s .*%s.*%s`, namespace, u.GetKind(), u.GetName(), regexp.QuoteMeta(e.Says), e.Check))] = e.Check
		}
	}
	w.refuses("kubectl apply -f -", first, "")
	// Some examples are about the younger of two objects, or edit a VM that has its port.
	w.awaitPorts(strings.Count(first, `"kind":"VirtualMachine"`), "VirtualMachine")
	w.until(networking+"/network", "kvnet.io/first")
	w.refuses("kubectl apply -f -", last, "")
	harness.Eventually(t, limit, "the events", func() error {
		time.Sleep(time.Second) // the list is expensive
		events := w.sh(`kubectl get events -A -o jsonpath='{range .items[*]}{.metadata.namespace} {.involvedObject.kind} {.involvedObject.name} {.message} {.reason}{"\n"}{end}'`)
		maps.DeleteFunc(wanted, func(event *regexp.Regexp, _ string) bool { return event.MatchString(events) })
		if len(wanted) > 0 {
			return fmt.Errorf("none matches %v", wanted)
		}
		return nil
	})
	w.prints(`kubectl get kpnet wan -o jsonpath='{range .status.conditions[*]}{.type}={.status}:{.reason} {end}'`, "Ready=True:Ready Degraded=True:NoUplink")
}

// awaitPorts waits until so many Ports have a text as their state or as the kind of their owner.
func (w *world) awaitPorts(count int, text string) {
	harness.Eventually(w.t, 5*time.Minute, "the Ports", func() error {
		if n := strings.Count(w.sh("kubectl get kport -A -o jsonpath='{..status.state} {..ownerReferences[0].kind}'"), text); n != count {
			time.Sleep(time.Second) // the list is expensive
			return fmt.Errorf("%d of %d have %s", n, count, text)
		}
		return nil
	})
}
