package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"kvnet/internal/document"
	"kvnet/internal/pause"
	"kvnet/internal/quote"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// State is what Wait waits for.
type State string

// The states.
const (
	Ready   State = "ready"
	Created State = "create"
	Deleted State = "delete"
	// Matches means that Condition.Path gives Condition.Value.
	Matches State = "jsonpath"
)

// Condition says what Wait waits for, and how long.
type Condition struct {
	State State
	// Path and Value are for Matches. An empty Value stands for any.
	Path  Template
	Value string
	// Timeout covers all objects. With 0 they are checked once.
	Timeout time.Duration
}

const waitInterval = 250 * time.Millisecond

// target names some objects of a kind. Without names it means all that exist at the start.
type target struct {
	kind  *Kind
	names []string
	// objects are those of a manifest that the names stand for.
	objects []object
}

// Wait waits until the objects that some names mean, or all of the kind, meet a condition. It also waits
// for a named object to appear, and for a server that is away.
func (s Session) Wait(ctx context.Context, k *Kind, names []string, c Condition) error {
	return s.wait(ctx, []target{{kind: k, names: names}}, c)
}

// WaitAll is Wait for the objects of a manifest.
func (s Session) WaitAll(ctx context.Context, m Manifest, c Condition) error {
	var targets []target
	for _, o := range m.objects {
		if len(targets) == 0 || targets[len(targets)-1].kind != o.kind {
			targets = append(targets, target{kind: o.kind})
		}
		last := &targets[len(targets)-1]
		last.names = append(last.names, o.key)
		last.objects = append(last.objects, o)
	}
	return s.wait(ctx, targets, c)
}

func (s Session) wait(ctx context.Context, targets []target, c Condition) error {
	if c.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Timeout)
		defer cancel()
	}
	// The leader computes rules a moment after a write. Until then the former ones look installed.
	if c.State == Ready && c.Timeout > 2*waitInterval {
		pause.For(ctx, waitInterval)
	}
	for _, t := range targets {
		var last error
		for {
			unmet, err := s.look(ctx, &t, c)
			if err == nil && unmet == nil {
				break
			}
			if r, ok := errors.AsType[*client.Refusal](err); ok && r.Status < http.StatusInternalServerError && r.Status != http.StatusNotFound {
				return err
			}
			if _, inFile := errors.AsType[*document.Error](err); inFile {
				return err
			}
			if ctx.Err() == nil || last == nil {
				last = errors.Join(unmet, err)
			}
			if c.Timeout == 0 || !pause.For(ctx, waitInterval) {
				return fmt.Errorf("timed out: %w", last)
			}
		}
	}
	return nil
}

// look prints the objects that meet the condition and takes them out of t, up to the first that does not.
func (s Session) look(ctx context.Context, t *target, c Condition) (unmet, err error) {
	if err := s.updateIDs(ctx, t); err != nil {
		return nil, err
	}
	rows, err := s.rowsFor(ctx, t.kind, t.names)
	if err != nil {
		return nil, err
	}
	index, byKey := indexOf(rows), map[string][]row{}
	for i, r := range rows {
		byKey[r.key] = rows[i : i+1]
	}
	if len(t.names) == 0 {
		if len(rows) == 0 && c.State != Deleted {
			return fmt.Errorf("there are no %s", t.kind.Plural), nil
		}
		for _, r := range rows {
			t.names = append(t.names, r.key)
		}
	}
	for ; len(t.names) > 0; t.names = t.names[1:] {
		id, found := objectID{t.kind, t.names[0]}, byKey[t.names[0]]
		if found == nil {
			found = index.named(id.key)
		}
		if len(found) == 0 && c.State != Deleted {
			return s.notFound(id.kind, id.key, rows), nil
		}
		for _, r := range found {
			if why, err := s.unmet(ctx, id.kind, r, c); err != nil {
				return nil, fmt.Errorf("%s: %w", id, err)
			} else if why != "" {
				return fmt.Errorf("%s: %s", id, printable(why)), nil
			}
		}
		if len(found) == 1 && found[0].key == s.Namespace+"/"+id.key {
			id.key = found[0].key
		}
		if err := s.print(id.name() + " condition met\n"); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// updateIDs renames the floating IPs that a target still waits for. Another tenant may take a default id during the wait.
func (s Session) updateIDs(ctx context.Context, t *target) error {
	if len(t.objects) == 0 {
		return nil
	}
	m, err := s.withIDs(ctx, Manifest{objects: t.objects})
	if err != nil {
		return err
	}
	for i, o := range m.objects[len(m.objects)-len(t.names):] {
		t.names[i] = o.key
	}
	return nil
}

// unmet says why an object that exists does not meet a condition, or returns "".
func (s Session) unmet(ctx context.Context, k *Kind, r row, c Condition) (string, error) {
	switch c.State {
	case Deleted:
		return "it still exists", nil
	case Matches:
		var got strings.Builder
		want := quote.Message(c.Value)
		if err := c.Path.Execute(&got, r.value); err != nil || got.String() == want && want != "" || want == "" && got.Len() > 0 {
			return "", err
		}
		return fmt.Sprintf("the JSONPath value is %q", model.Shown(got.String())), nil
	case Ready:
		story, err := s.story(ctx, k, r)
		return unreadyOrPending(k, story), err
	}
	return "", nil
}

// unreadyOrPending returns the server's reason why an object is not ready, or else says which of its rules a switch lacks.
func unreadyOrPending(k *Kind, story api.Story) string {
	pending := slices.IndexFunc(story.Flows, func(f api.FlowView) bool { return f.State != "installed" })
	switch {
	case story.RulesError != "":
		return api.RulesUnknown + story.RulesError
	case story.Readiness == nil && story.Origin != "":
		return "the leader does not report readiness: upgrade it"
	case story.Readiness != nil && !story.Readiness.Ready:
		return story.Readiness.Reason
	case k == switches && len(story.Waiting) > 0:
		return "its rules wait for " + story.Waiting[0].For
	case pending >= 0:
		f := story.Flows[pending]
		return strings.TrimSuffix(fmt.Sprintf("a rule on %s has the state %s: %s", f.Switch, f.State, f.Reason), ": ")
	case len(story.Flows) == 0 && slices.Contains([]*Kind{ports, loadBalancers, floatingIPs}, k):
		return "it has no rules yet"
	}
	return ""
}
