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

// try has the server run the writes of some changes on a copy of its store. If one asks for a value that a later one gives
// up, it reorders them. It returns the first refusal, and otherwise sets the warnings that each write would get.
func (s Session) try(ctx context.Context, changes []change) error {
	for {
		tried, requests, err := requestsOf(changes)
		if err != nil || len(requests) == 0 || len(requests) == 1 && s.DryRun == "" { // one write fails or succeeds as a whole
			return err
		}
		repeated, repetitions, err := repeatForLaterPeers(tried)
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
			moveNeededForward(changes)
			continue
		}
		for i, c := range repeated {
			c.notePeerings(results[len(tried)+i])
		}
		return s.noteResults(ctx, tried, results)
	}
}

// requestsOf returns the changes that write, and their requests.
func requestsOf(changes []change) (writing []*change, requests []api.WriteRequest, err error) {
	for i := range changes {
		if c := &changes[i]; c.request != nil {
			r, err := c.request()
			if err != nil {
				return nil, nil, c.failed(err)
			}
			writing, requests = append(writing, c), append(requests, r)
		}
	}
	return writing, requests, nil
}

// noteHolders makes each refused change need the later change of the object that holds its value. It reports whether that is news.
func noteHolders(tried []*change, results []api.WriteResult) (noted bool) {
	later := map[objectID]bool{}
	for i, c := range slices.Backward(tried) {
		if h := results[i].Holder; h != nil {
			if holder := (objectID{kindNamed(h.Kind), h.Key}); later[holder] && !slices.Contains(c.needs, holder) {
				c.needs = append(c.needs, holder)
				noted = true
			}
		}
		later[c.objectID] = c.result != created
	}
	return noted
}

func (s Session) noteResults(ctx context.Context, tried []*change, results []api.WriteResult) error {
	for i, c := range tried {
		r := results[i]
		refusal := &client.Refusal{Status: r.Status, Message: r.Message}
		if r.Status >= http.StatusMultipleChoices && !s.ignores(c, refusal) {
			if waitsForLater(c, tried[i+1:]) {
				refusal.Message += "; to swap two values, first give one object a free third value"
			}
			c.failure = refusal
			return s.refused(ctx, c, refusal)
		}
		if c.addressOf == "" { // otherwise the request lacked the address, and the warnings say so
			c.expected = r.Warnings
		}
	}
	return nil
}

// waitsForLater reports whether a change needs one that could not be moved before it, because they need each other.
func waitsForLater(c *change, later []*change) bool {
	return slices.ContainsFunc(later, func(other *change) bool { return slices.Contains(c.needs, other.objectID) })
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

// ignores reports whether an error of a change only says that somebody else has deleted the object first.
func (s Session) ignores(c *change, err error) bool {
	return c.result == deleted && s.IgnoreNotFound && client.Gone(err)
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
