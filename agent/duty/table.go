package duty

import (
	"context"
	"slices"
	"sync"

	"kvnet/agent/statedir"
	"kvnet/internal/unwind"
	"kvnet/southbound/externalids"
)

// Table has all duties of an agent.
type Table []*Loop

// Duties returns them in their order.
func (t Table) Duties() (duties []Duty) {
	for _, l := range t {
		duties = append(duties, l.Duties...)
	}
	return duties
}

// Info returns the tasks, keys and files of all duties.
func (t Table) Info() Info {
	all := Info{Keys: []string{externalids.AgentProblems}}
	for _, d := range t.Duties() {
		info := d.Info()
		all.Tasks = append(all.Tasks, info.Tasks...)
		all.Keys = append(all.Keys, info.Keys...)
		all.Files = append(all.Files, info.Files...)
	}
	return all
}

// Run runs the loops, the Runners and the database until ctx ends. input returns all but Input.OVSDB.
func (t Table) Run(ctx context.Context, env Env, input func() Input) {
	info := t.Info()
	env.Status.declare(info.Tasks)
	var wg sync.WaitGroup
	defer unwind.Wait(wg.Wait)
	for _, l := range t {
		wg.Go(func() { l.run(ctx, env, input, info.Keys) })
		for _, d := range l.Duties {
			if r, ok := d.(Runner); ok {
				wg.Go(func() { r.Run(ctx, l.wake) })
			}
		}
	}
	env.Database.Run(ctx, func() {
		for _, l := range t {
			if !l.Main {
				l.wake()
			}
		}
	})
}

// Wake starts another round of every loop.
func (t Table) Wake() {
	for _, l := range t {
		l.wake()
	}
}

// Cleanup cleans up the duties in their order, and then removes the bridges. Duties that protect traffic follow in
// reverse order, and files go last. It stops at the first failure, so these stay for as long as a bridge does.
func (t Table) Cleanup(ctx context.Context, dir statedir.Dir, removeBridges func() error, removed func(what string)) error {
	var protecting []Duty
	for _, d := range t.Duties() {
		if d.Info().Protects {
			protecting = append(protecting, d)
		} else if err := d.Cleanup(ctx, removed); err != nil {
			return err
		}
	}
	if err := removeBridges(); err != nil {
		return err
	}
	for _, d := range slices.Backward(protecting) {
		if err := d.Cleanup(ctx, removed); err != nil {
			return err
		}
	}
	for _, name := range t.Info().Files {
		if err := statedir.Remove(dir.Path(name), removed); err != nil {
			return err
		}
	}
	return nil
}
