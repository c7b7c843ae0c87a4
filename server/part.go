package server

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"
)

// part is one part of the leader's work.
type part struct {
	does string // such as "read counters"; errors begin with it
	// run works until ctx ends, which is when the term does. If it fails before, the
	// leader's work ends, and this server takes a new term.
	run func(ctx context.Context) error
}

// runAll runs all parts at the same time and returns when the last one has ended. An
// error of one ends the others.
func runAll(ctx context.Context, parts []part) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, p := range parts {
		g.Go(func() error {
			if err := p.run(ctx); err != nil {
				return fmt.Errorf("%s: %w", p.does, err)
			}
			return nil
		})
	}
	return g.Wait()
}
