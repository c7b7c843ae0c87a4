package store

import (
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"kvnet/model"
)

func denyPolicy(n int) *model.FirewallPolicy {
	return &model.FirewallPolicy{Name: strconv.Itoa(n), Action: model.FirewallDeny}
}

func TestConcurrentWritersCannotExceedTheLimitOfPolicies(t *testing.T) {
	t.Parallel()
	const free, writers = 2, 8
	f := open(t, config(t))
	var writes []Write
	for i := range model.MaxFirewallPolicies - free {
		writes = append(writes, Write{New: denyPolicy(i)})
	}
	f.at(f.Put(ctx(t), writes))
	var created atomic.Int32
	var wg sync.WaitGroup
	for i := range writers {
		wg.Go(func() {
			_, err := f.Create(ctx(t), denyPolicy(model.MaxFirewallPolicies+i))
			if err == nil {
				created.Add(1)
			} else if _, ok := errors.AsType[*model.LimitError](err); !ok {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if created.Load() != free {
		t.Errorf("%d policies were created, want %d", created.Load(), free)
	}
	_, err := f.Create(ctx(t), denyPolicy(0))
	wantErr(t, err, ErrExists)
	f.at(f.Put(ctx(t), []Write{{Old: f.db.Snapshot().FirewallPolicy("0"), New: denyPolicy(0)}}))
}

func TestConcurrentEditsCannotExceedTheLimitOfPrefixes(t *testing.T) {
	t.Parallel()
	const full, writers, room = model.MaxClusterFirewallPrefixes / model.MaxFirewallPrefixes, 8, 4
	rule := []model.FirewallRule{{Direction: "egress", RemoteIPPrefix: netip.MustParsePrefix("192.0.2.0/24")}}
	f := open(t, config(t))
	for i := range writers + full {
		p := denyPolicy(i)
		if i >= writers {
			p.Rules = slices.Repeat(rule, model.MaxFirewallPrefixes-room/full)
		}
		f.at(f.Create(ctx(t), p))
	}
	var grown atomic.Int32
	var wg sync.WaitGroup
	for i := range writers {
		wg.Go(func() {
			p := denyPolicy(i)
			p.Rules = rule
			_, err := f.Update(ctx(t), p.Kind(), p.Name, func(model.Object) (model.Object, error) { return p, nil })
			if err == nil {
				grown.Add(1)
			} else if _, ok := errors.AsType[*model.LimitError](err); !ok {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if grown.Load() != room {
		t.Errorf("%d policies have grown, want %d", grown.Load(), room)
	}
}

func TestAPolicyThatWouldNotBeEnforcedIsRefused(t *testing.T) {
	t.Parallel()
	f := open(t, config(t))
	f.at(f.Create(ctx(t), denyPolicy(0)))

	f.at(f.Put(ctx(t), []Write{{Old: f.db.Snapshot().Policy(), New: &model.Policy{SecurityGroups: model.SecurityGroupsOff}}}))
	_, err := f.Create(ctx(t), denyPolicy(1))
	wantErr(t, err, model.ErrFirewallOff)
	f.at(f.Delete(ctx(t), model.KindFirewallPolicy, "0"))
}
