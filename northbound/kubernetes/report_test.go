package kubernetes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"

	"kvnet/model/state"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/queue"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/sourcetest"
	"kvnet/northbound/kubernetes/internal/warning"
)

// recordingClient counts patches by name and events by namespace. It rejects the patches of the object "rejected".
type recordingClient struct {
	dynamic.NamespaceableResourceInterface

	mu    sync.Mutex
	count map[string]int
}

func (c *recordingClient) Resource(schema.GroupVersionResource) dynamic.NamespaceableResourceInterface {
	return c
}

func (c *recordingClient) Namespace(string) dynamic.ResourceInterface { return c }

func (c *recordingClient) record(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count[key]++
}

func (c *recordingClient) counted(key string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.count[key]
}

func (c *recordingClient) Patch(_ context.Context, name string, _ types.PatchType, _ []byte, _ metav1.PatchOptions,
	_ ...string) (*unstructured.Unstructured, error) {
	if c.record(name); name == "rejected" {
		return nil, errors.New("a webhook says no")
	}
	return nil, nil
}

func (c *recordingClient) Create(_ context.Context, u *unstructured.Unstructured, _ metav1.CreateOptions,
	_ ...string) (*unstructured.Unstructured, error) {
	c.record(u.GetNamespace())
	c.record(fmt.Sprint(u.Object["type"]))
	c.record(u.GetName())
	return u, nil
}

// inBackground runs f until the test ends.
func inBackground(t *testing.T, f func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { f(t.Context()) })
	t.Cleanup(running.Wait)
}

func TestARejectedStatusBacksOffAloneAndIsLogged(t *testing.T) {
	c := newCluster(t)
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		client := &recordingClient{count: map[string]int{}}
		s := openSession(t, Config{DB: state.New(), Logger: slog.New(slog.NewTextHandler(&log, nil))}, sourcetest.New(t).Cache, client, c)
		add := func(name string) {
			o := one(t, fmt.Sprintf("{kind: VirtualRouter, metadata: {name: %s, uid: %[1]s}}", name))
			s.inputs.Cache.Put(o)
		}
		add("rejected")
		inBackground(t, s.reporter.run)
		time.Sleep(reportInterval / 2)
		for i := range 20 {
			name := fmt.Sprint("r", i)
			add(name)
			if time.Sleep(reportInterval); client.counted(name) != 1 {
				t.Fatalf("the status of %s was not written in the next round", name)
			}
		}
		time.Sleep(10 * maxStatusBackoff)
		synctest.Wait()
		if n := client.counted("rejected"); n < 10 || n > 20 {
			t.Errorf("%d attempts in ten minutes", n)
		}
		if text := log.String(); strings.Count(text, "WARN") != 1 || !strings.Contains(text, `rejected" error="a webhook says no"`) {
			t.Errorf("log: %s", text)
		}
	})
}

func TestTheLogTellsAdviceFromAFailure(t *testing.T) {
	var log bytes.Buffer
	s := openSession(t, Config{DB: state.New(), Logger: slog.New(slog.NewTextHandler(&log, nil))}, sourcetest.New(t).Cache, nil, newCluster(t))
	o := one(t, "{kind: VirtualRouter, metadata: {name: r, uid: r}}")
	advice := o.Finding(warning.New(diagnosis.IdleField, "a field is idle"))
	for _, c := range []struct {
		other error
		want  string
	}{
		{nil, "is in effect"},
		{o.Finding(warning.New(diagnosis.LimitExceeded, "too many rules")), "cannot apply"},
		{errors.New("the disk is full"), "cannot apply"},
	} {
		log.Reset()
		s.journal.record(subject{definitionKind, o.Path()}, errors.Join(advice, c.other))
		if !strings.Contains(log.String(), c.want) {
			t.Errorf("beside %v the log has %q, want %q", c.other, &log, c.want)
		}
	}
}

func TestAFairQueueServesNamespacesInTurnAndWithinTheirShare(t *testing.T) {
	q := queue.NewFair[subject](2)
	defer q.ShutDown()
	for _, key := range []string{"red/1", "red/2", "red/3", "red/4", "blue/1", "green/1"} {
		q.Add(subject{key: key})
	}
	available := func() (keys []string) {
		for q.Len() > 0 {
			x, _ := q.Get()
			keys = append(keys, x.key)
		}
		return keys
	}
	wantEqual(t, "at first", available(), "[red/1 blue/1 green/1 red/2]")
	q.Done(subject{key: "blue/1"})
	wantEqual(t, "after blue's", available(), "[]")
	q.Done(subject{key: "red/1"})
	wantEqual(t, "after red's", available(), "[red/3]")
}

// reportOn reports on one object until the test ends, and returns the client that gets its statuses and events.
func reportOn(t *testing.T, c *cluster, o *source.Object) *recordingClient {
	client := &recordingClient{count: map[string]int{}}
	s := openSession(t, Config{DB: state.New(), patience: patience}, sourcetest.New(t).Cache, client, c)
	s.inputs.Cache.Put(o)
	inBackground(t, s.reporter.run)
	inBackground(t, s.events.Run)
	return client
}

func TestAnObjectThatGoesOnWaitingGetsEventsWithoutAnyChange(t *testing.T) {
	c := newCluster(t)
	synctest.Test(t, func(t *testing.T) {
		client := reportOn(t, c, one(t, ruleYAML(1)))
		for want, wait := range []time.Duration{patience, 2 * reportInterval, repetition} {
			time.Sleep(wait)
			wantEqual(t, "events", client.counted(metav1.NamespaceDefault), fmt.Sprint(want))
		}
	})
}

func TestANewObjectsWaitIsNormalUntilItLasts(t *testing.T) {
	c := newCluster(t)
	synctest.Test(t, func(t *testing.T) {
		o := one(t, ruleYAML(1))
		o.CreationTimestamp = metav1.Now()
		if eventOf(o.Finding(errors.New("selects no VM"))).Normal || !eventOf(o.Finding(warning.New(diagnosis.SelectsNoVM, "x"))).Normal {
			t.Error("of a new object's problems, only a selector without VMs is normal")
		}
		client := reportOn(t, c, o)
		time.Sleep(patience + 2*reportInterval)
		wantEqual(t, "normal events and warnings", fmt.Sprint(client.counted("Normal"), client.counted("Warning")), "1 0")
		time.Sleep(repetition)
		wantEqual(t, "normal events and warnings", fmt.Sprint(client.counted("Normal"), client.counted("Warning")), "1 1")
		for name, n := range client.count {
			if strings.HasPrefix(name, o.Name+".") && n > 1 {
				t.Errorf("both events have the name %s", name)
			}
		}
	})
}
