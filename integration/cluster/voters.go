package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// WaitVoters waits until exactly these servers have a vote, according to each of them that runs.
func WaitVoters(ctx context.Context, limit time.Duration, voters ...*Member) error {
	var want []string
	for _, m := range voters {
		want = append(want, m.Name)
	}
	slices.Sort(want)
	return Await(ctx, limit, fmt.Sprint("the voters ", want), func() error {
		for _, m := range voters {
			if !m.Serving() {
				continue
			}
			got, err := m.voters(ctx)
			if err != nil {
				return err
			}
			if !slices.Equal(got, want) {
				return fmt.Errorf("%s has %v", m.Name, got)
			}
		}
		return nil
	})
}

// voters names the servers that have a vote according to this one, in order.
func (m *Member) voters(ctx context.Context) (names []string, err error) {
	views, err := m.View(ctx)
	for _, v := range views {
		if v.Voter {
			names = append(names, v.Name)
		}
	}
	return names, err
}
