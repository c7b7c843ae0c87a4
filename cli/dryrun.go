package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"kvnet/internal/pause"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// maxFullPools bounds how often try reorders for a full pool. If the pool is too small, each order only moves the refusal on.
const maxFullPools = 4

// try has the server run the writes of some changes on a copy of its store, and reorders them until it accepts all. It returns
// the first refusal that no order avoids, and otherwise sets the warnings that each write would get.
func (s Session) try(ctx context.Context, changes []change) error {
	for fullPools := 0; ; sortByNeeds(changes) {
		tried := slices.DeleteFunc(stepsOf(changes), func(s step) bool { return !s.writes() })
		if len(tried) == 0 || len(tried) == 1 && s.DryRun == "" { // one request fails or succeeds as a whole
			return nil
		}
		requests := make([]api.WriteRequest, len(tried))
		for i, step := range tried {
			var err error
			if requests[i], err = step.request(); err != nil {
				return err
			}
		}
		repeated, repetitions, err := repeatForLaterRouters(slices.Concat(tried...))
		if err != nil {
			return err
		}
		if requests = append(requests, repetitions...); len(requests) > api.MaxDryRunRequests {
			return s.tooLargeToTry(changes, fmt.Errorf("there are more than %d", api.MaxDryRunRequests))
		}
		results, err := s.dryRun(ctx, requests)
		if client.Refused(err, http.StatusRequestEntityTooLarge) {
			return s.tooLargeToTry(changes, err)
		} else if err != nil {
			return s.untried(err)
		}
		if noteHolders(tried, results) {
			continue
		}
		if fullPools < maxFullPools && noteFullPool(tried, results) {
			fullPools++
			continue
		}
		for i, c := range repeated {
			c.noteRepetition(results[len(tried)+i])
		}
		return s.noteResults(ctx, tried, results)
	}
}

func (s Session) noteResults(ctx context.Context, tried []step, results []api.WriteResult) error {
	for i, step := range tried {
		r := results[i]
		refusal := &client.Refusal{Status: r.Status, Message: r.Message, Request: r.Request}
		if isRefusal(r) && !s.ignores(step, refusal) {
			c := step.culprit(r.Request)
			c.failure = refusal
			return s.refused(ctx, c, step.explained(refusal))
		}
		for j, c := range step {
			if j < len(r.Results) {
				r.Warnings = r.Results[j].Warnings
			}
			if c.addressOf == "" { // otherwise the request lacked the address, and the warnings say so
				c.expected = r.Warnings
			}
		}
	}
	return nil
}

const (
	maxDryRuns = 6
	// maxRetryAfter bounds the wait that a response asks for.
	maxRetryAfter = 10 * time.Second
)

// dryRun repeats a dry run while the server is busy, and says when to come back.
func (s Session) dryRun(ctx context.Context, requests []api.WriteRequest) ([]api.WriteResult, error) {
	for attempt := 1; ; attempt++ {
		results, err := s.Client.DryRun(ctx, requests)
		r, ok := errors.AsType[*client.Refusal](err)
		if !ok || r.Status != http.StatusServiceUnavailable || attempt == maxDryRuns || !pause.For(ctx, min(r.RetryAfter, maxRetryAfter)) {
			return results, err
		}
	}
}

// untried returns the error of a command whose writes the server has not tried.
func (s Session) untried(err error) error {
	if client.Refused(err, http.StatusForbidden) {
		return nothingChanged(fmt.Errorf("account %q may only read, as get and diff do: %w", s.Client.User, err))
	}
	return nothingChanged(fmt.Errorf("check the changes: %w", err))
}

// tooLargeToTry lets a command go on unchecked, unless it deletes. A later refusal could not bring the deleted objects back.
func (s Session) tooLargeToTry(changes []change, why error) error {
	if slices.ContainsFunc(changes, func(c change) bool { return c.result == deleted }) {
		return nothingChanged(fmt.Errorf("the server cannot check so many changes, so nothing may be deleted: %w; apply without --prune first, or delete in parts", why))
	}
	s.notef("Warning: the server did not check the changes, and may refuse one: %v\n", why)
	return nil
}

// ignores reports whether an error of a step only says that somebody else has deleted the object first.
func (s Session) ignores(changes step, err error) bool {
	return len(changes) == 1 && changes[0].result == deleted && s.IgnoreNotFound && client.Gone(err)
}

// refusedChange is a refusal in the words for a user of files, without its status code.
type refusedChange struct {
	text    string
	refusal *client.Refusal
}

func (e refusedChange) Error() string { return e.text }
func (e refusedChange) Unwrap() error { return e.refusal }

// refused returns the error for a change that the server refuses before anything is written.
func (s Session) refused(ctx context.Context, c *change, r *client.Refusal) error {
	if c.result == deleted {
		return nothingChanged(s.explain(ctx, c, r))
	}
	if r.Message == "" {
		return nothingChanged(c.failed(r))
	}
	return nothingChanged(refusedChange{inFile(c.file, locate(c.node, c.String(), errors.New(r.Message))).Error(), r})
}

// explain is change.failed that also names the floating IPs of a router in use. REST's message is that of ONOS, and names none.
func (s Session) explain(ctx context.Context, c *change, err error) error {
	if c.kind != routers || c.result != deleted || !client.Refused(err, http.StatusConflict) {
		return c.failed(err)
	}
	all, _ := client.FloatingIPs.List(ctx, s.Client) // without them, the refusal says enough
	var users []string
	for _, f := range all {
		if id := (objectID{floatingIPs, text(f.ID)}); text(f.RouterName) == c.key && !c.deletedToo[id] {
			users = append(users, id.String())
		}
	}
	if len(users) == 0 {
		return c.failed(err)
	}
	return fmt.Errorf("%w: first delete %s", c.failed(err), firstNames(users))
}
