// Package adopt replaces the rules of a former controller on a switch by kvnet's.
package adopt

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"kvnet/internal/pause"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/wire"
	"kvnet/southbound/reconcile/internal/switchsync"
)

// Request is a reconcile.Adoption for one switch.
type Request struct {
	Cookie, Mask              uint64
	DryRun, RemoveUnsupported bool
}

func (r Request) matches(cookie uint64) bool { return cookie&r.Mask == r.Cookie }

// Result has the fields of reconcile.AdoptView.
type Result struct {
	Matched, Replaced, Added int
	Removed                  []RemovedRule
	Groups                   []uint32 // that are deleted
	Err                      error
}

// ErrIncomplete says that an adoption would delete rules whose replacements are not known yet.
var ErrIncomplete = errors.New("kvnet's own rules are not complete yet: ports or bridges of the node are still awaited; nothing is changed, try again")

const retryInterval = 200 * time.Millisecond

// Run adopts a switch. Until ctx ends, it waits for kvnet's own rules to be complete.
func Run(ctx context.Context, s *switchsync.Syncer, r Request) (result Result) {
	for {
		err := s.Do(ctx, func(ctx context.Context, c *switchsync.Conn) (err error) {
			result, err = attempt(ctx, c, r)
			return err
		})
		if err != nil && (result.Err == nil || ctx.Err() == nil) {
			result.Err = err
		}
		if !errors.Is(result.Err, ErrIncomplete) || !pause.For(ctx, retryInterval) {
			return result
		}
	}
}

// attempt returns an error only if the session is of no more use.
func attempt(ctx context.Context, c *switchsync.Conn, r Request) (Result, error) {
	if !r.DryRun {
		if err := c.Read(ctx); err != nil {
			return Result{}, err
		}
	}
	flows, groups, err := dump(ctx, c.Session)
	if err != nil {
		return Result{}, err
	}
	result := survey(c.Target(), flows, groups, r)
	if !r.DryRun && !r.RemoveUnsupported {
		result.Err = checkSupported(result.Removed)
	}
	if result.Matched == 0 && c.Blocked() != "" {
		result.Err = fmt.Errorf("no rule has the cookie 0x%016x/0x%016x, but %s", r.Cookie, r.Mask, c.Blocked())
	}
	if r.DryRun || result.Matched == 0 || result.Err != nil {
		return result, nil //nolint:nilerr // the adoption fails, and the session goes on
	}
	if c.HoldsDeletions() {
		return Result{Err: ErrIncomplete}, nil
	}
	err = c.Replace(ctx, openflow.FlowQuery{Table: wire.AllTables, Cookie: r.Cookie, Mask: r.Mask}, result.Groups)
	if errors.As(err, new(*switchsync.RefusedError)) { // the former controller's rules are safer than a part of kvnet's
		result.Err = err
		return result, nil
	}
	if err == nil {
		err = c.Read(ctx)
	}
	if err == nil && c.Blocked() != "" {
		result.Err = fmt.Errorf("adopted, but %s: those that are left have other cookies", c.Blocked())
	}
	return result, err
}

// dump reads and decodes all rules and groups of a switch.
func dump(ctx context.Context, s switchsync.Session) ([]openflow.FlowEntry, []openflow.GroupEntry, error) {
	ctx, cancel := context.WithTimeout(ctx, switchsync.Timeout)
	defer cancel()
	flows, err := s.Flows(ctx, openflow.FlowQuery{Table: wire.AllTables})
	if err != nil {
		return nil, nil, err
	}
	groups, err := s.Groups(ctx)
	return flows, groups, err
}

// Needed says why a switch with some foreign cookies must be adopted before anything is written to it, or is empty.
func Needed(cookies []uint64) string {
	rules := 0
	apps := map[string]bool{}
	for _, c := range cookies {
		if fromONOS(c) {
			rules++
			apps[fmt.Sprintf("0x%04x", c>>48)] = true
		}
	}
	if rules == 0 {
		return ""
	}
	return fmt.Sprintf("the switch holds %d rules of ONOS (cookies with the application id %s); it is not programmed until they are adopted (kvnet adopt)",
		rules, strings.Join(slices.Sorted(maps.Keys(apps)), ", "))
}

// fromONOS reports whether a cookie looks like one of ONOS: the application id
// (0x0001 to 0x0fff) in the upper 16 bits and a 32-bit hash below.
func fromONOS(cookie uint64) bool {
	app := cookie >> 48
	return app >= 0x0001 && app <= 0x0fff && cookie>>32&0xffff == 0 && cookie&0xffffffff != 0
}
