package kubeevent

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/dynamic"
)

// countingClient counts events by namespace.
type countingClient struct {
	dynamic.NamespaceableResourceInterface

	mu    sync.Mutex
	count map[string]int
}

func (c *countingClient) Resource(schema.GroupVersionResource) dynamic.NamespaceableResourceInterface {
	return c
}

func (c *countingClient) Namespace(string) dynamic.ResourceInterface { return c }

func (c *countingClient) Create(_ context.Context, u *unstructured.Unstructured, _ metav1.CreateOptions,
	_ ...string) (*unstructured.Unstructured, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count[u.GetNamespace()]++
	return u, nil
}

func (c *countingClient) counted(namespace string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.count[namespace]
}

func TestEventsAreLimitedForEachObjectAndNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := &countingClient{count: map[string]int{}}
		w := NewWriter(client, "test", slog.New(slog.DiscardHandler))
		add := func(namespace string, n int) bool {
			return w.Add(Event{Tenant: namespace, Namespace: namespace, UID: types.UID(fmt.Sprint(namespace, n)), Reason: "r", Text: "x"})
		}
		for i := range 10 * MaxQueued {
			add("many", i)
			add("one", 0)
		}
		if !add("quiet", 0) {
			t.Error("the event of another namespace is refused")
		}
		var running sync.WaitGroup
		running.Go(func() { w.Run(t.Context()) })
		t.Cleanup(running.Wait)
		synctest.Wait()
		got := []int{client.counted("many"), client.counted("one"), client.counted("quiet")}
		if want := []int{namespaceBurst, objectBurst, 1}; !slices.Equal(got, want) {
			t.Errorf("events at once: %v, want %v", got, want)
		}
		time.Sleep(objectInterval)
		if n := client.counted("many") - namespaceBurst; n > 60*namespaceRate || n < 50*namespaceRate {
			t.Errorf("%d events in a minute", n)
		}
		if first, second := add("one", 0), add("one", 0); !first || second {
			t.Errorf("after a minute the object's events are accepted: %t, %t", first, second)
		}
		time.Sleep(time.Hour)
		synctest.Wait()
		if add("quiet", 0); client.counted("many") != MaxQueued || len(w.objects) != 1 || len(w.tenants) != 1 {
			t.Errorf("%d events, and budgets of %d objects and %d namespaces", client.counted("many"), len(w.objects), len(w.tenants))
		}
	})
}

// existingClient has every event already, and records the patches.
type existingClient struct {
	dynamic.NamespaceableResourceInterface

	patches []string
}

func (c *existingClient) Resource(schema.GroupVersionResource) dynamic.NamespaceableResourceInterface {
	return c
}

func (c *existingClient) Namespace(string) dynamic.ResourceInterface { return c }

func (c *existingClient) Create(_ context.Context, u *unstructured.Unstructured, _ metav1.CreateOptions,
	_ ...string) (*unstructured.Unstructured, error) {
	return nil, apierrors.NewAlreadyExists(schema.GroupResource{}, u.GetName())
}

func (c *existingClient) Patch(_ context.Context, name string, _ types.PatchType, patch []byte, _ metav1.PatchOptions,
	_ ...string) (*unstructured.Unstructured, error) {
	c.patches = append(c.patches, name+" "+string(patch))
	return nil, nil
}

func TestAnEventThatRecursGetsThePresentTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		event := Event{Namespace: "blue", Name: "vm", UID: "1", Text: "x"}
		want := fmt.Sprintf(`%s {"firstTimestamp":%q,"lastTimestamp":%[2]q}`, eventName(event), time.Now().UTC().Format(time.RFC3339))
		client := &existingClient{}
		w := &Writer{client: client}
		if err := w.write(t.Context(), event); err != nil || !slices.Equal(client.patches, []string{want}) {
			t.Errorf("patches %q, want %q: %v", client.patches, want, err)
		}
	})
}

func TestAnObjectWithTheLongestNameGetsEvents(t *testing.T) {
	for _, name := range []string{strings.Repeat("a", 253), strings.Repeat("a-", 126) + "a", strings.Repeat("a.", 126) + "a"} {
		if faults := validation.IsDNS1123Subdomain(eventName(Event{Name: name, Text: "x"})); len(faults) > 0 {
			t.Errorf("%s: %v", name, faults)
		}
	}
}
