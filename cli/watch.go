package cli

import (
	"context"
	"reflect"
	"slices"
	"sync"
	"time"

	"kvnet/internal/pause"
	"kvnet/internal/unwind"
)

const (
	// pollEvery is the time between two lists of what changes without events, and after a failure.
	pollEvery = 2 * time.Second
	// gatherFor bounds how often many changes have a kind listed.
	gatherFor   = 200 * time.Millisecond
	listTimeout = time.Minute
)

// Watch prints what Get does, and then each thing that comes, changes or goes, until ctx ends. After
// the first list it outlives a server that is away.
func (s Session) Watch(ctx context.Context, k *Kind, names []string) error {
	var listening sync.WaitGroup
	defer unwind.Wait(listening.Wait)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	due := make(chan struct{}, 1)
	wake := func() { pause.Wake(due) }
	listening.Go(func() {
		for ok := true; ok; ok = pause.For(ctx, pollEvery) {
			if !k.observed {
				_ = s.Client.Watch(ctx, wake) // without a stream the kind is polled, and a list says what is wrong
			}
			wake()
		}
	})
	w := &watcher{Session: s, kind: k, names: names}
	for {
		if err := w.look(ctx); err != nil && ctx.Err() == nil {
			return err
		}
		if w.failing {
			pause.For(ctx, pollEvery)
			wake()
		}
		select {
		case <-due:
		case <-ctx.Done():
		}
		if !pause.For(ctx, gatherFor) {
			return nil
		}
	}
}

// watcher prints the differences between lists.
type watcher struct {
	Session
	kind           *Kind
	names          []string
	last           []row
	table          table
	begun, failing bool
}

func (w *watcher) look(ctx context.Context) error {
	listing, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	rows, err := w.rowsFor(listing, w.kind, w.names)
	switch {
	case err != nil && (!w.begun || ctx.Err() != nil):
		return err
	case err != nil && !w.failing:
		w.notef("Warning: %v; trying again\n", err)
	}
	if w.failing = err != nil; w.failing {
		return nil
	}
	if len(w.names) > 0 {
		index := indexOf(rows)
		rows = nil
		for _, name := range w.names {
			rows = append(rows, index.named(name)...)
		}
	}
	if !w.begun {
		if err := w.sort(w.kind, rows); err != nil {
			return err
		}
	}
	err = w.show(w.changes(rows))
	w.last, w.begun = rows, true
	return err
}

// changes returns the rows that differ from the last list, each with what has happened to it.
func (w *watcher) changes(now []row) (rows []row, happened []string) {
	before := map[string]any{}
	for _, r := range w.last {
		before[r.key] = r.value
	}
	for _, r := range now {
		if old, ok := before[r.key]; !ok {
			rows, happened = append(rows, r), append(happened, "ADDED")
		} else if !reflect.DeepEqual(old, r.value) && !w.kind.log {
			rows, happened = append(rows, r), append(happened, "MODIFIED")
		}
		if !w.kind.log {
			delete(before, r.key)
		}
	}
	for _, r := range w.last {
		if _, gone := before[r.key]; gone && !w.kind.log {
			rows, happened = append(rows, r), append(happened, "DELETED")
		}
	}
	return rows, happened
}

func (w *watcher) show(rows []row, happened []string) error {
	if w.Format == Name {
		return w.print(w.kind.names(rows))
	}
	if w.Format.structured() {
		for i, r := range rows {
			v := r.value
			if w.Format != JSONPath {
				v = map[string]any{"type": happened[i], "object": v}
			}
			if err := w.printDocument(v); err != nil {
				return err
			}
		}
		return nil
	}
	lines := w.lines(w.kind, rows)
	for i, h := range append([]string{"EVENT   "}, happened...) {
		if !w.kind.log {
			lines[i] = slices.Insert(lines[i], 0, h)
		}
	}
	if len(rows) == 0 { // the first rows give the columns their widths
		if !w.begun {
			w.notef("No %s found yet.\n", w.kind.Plural)
		}
		return nil
	}
	if w.table.widths != nil || w.NoHeaders {
		lines = lines[1:]
	}
	return w.print(w.table.format(lines))
}

// printDocument prints one of several values.
func (s Session) printDocument(v any) error {
	if s.Format == YAML {
		if err := s.print("---\n"); err != nil {
			return err
		}
	}
	return s.printValue(v)
}
