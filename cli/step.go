package cli

import (
	"context"
	"fmt"
	"slices"

	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// step is the changes that one request stores. Several are a transaction.
type step []*change

// stepsOf returns the steps of some changes, including those that write nothing.
func stepsOf(changes []change) (steps []step) {
	for i := range changes {
		if !changes[i].withPrevious {
			steps = append(steps, nil)
		}
		steps[len(steps)-1] = append(steps[len(steps)-1], &changes[i])
	}
	return steps
}

func (s step) writes() bool { return s[0].request != nil }

// culprit returns the change that a refusal of the step is about. index is that of the refusal, and may be nil.
func (s step) culprit(index *int) *change {
	if index == nil || *index < 0 || *index >= len(s) {
		return s[0]
	}
	return s[*index]
}

func (s step) requests() (requests []api.WriteRequest, err error) {
	for _, c := range s {
		r, err := c.request()
		if err != nil {
			return nil, c.failed(err)
		}
		requests = append(requests, r)
	}
	return requests, nil
}

// request returns the one request that stores the step.
func (s step) request() (api.WriteRequest, error) {
	requests, err := s.requests()
	switch {
	case err != nil:
		return api.WriteRequest{}, err
	case len(s) == 1:
		return requests[0], nil
	}
	return client.CommitRequest(requests)
}

// explained adds to the refusal of a whole transaction, as for its size, why there is one.
func (s step) explained(r *client.Refusal) *client.Refusal {
	if len(s) > 1 && r.Request == nil {
		r.Message = fmt.Sprintf("it can change only together with other objects, so %d must be stored at once: %s", len(s), r.Message)
	}
	return r
}

// write stores a step, and sets the warnings of its changes.
func (s Session) write(ctx context.Context, changes step) error {
	// A floating IP learns its port's new address only after the write of that port.
	var incomplete step
	for _, c := range changes {
		if slices.ContainsFunc(changes, func(other *change) bool { return other.objectID == objectID{ports, c.addressOf} }) {
			incomplete = append(incomplete, c)
		} else if err := s.fetchFixedIP(ctx, c); err != nil {
			return err
		}
	}
	requests, err := changes.requests()
	if err != nil {
		return err
	}
	if len(changes) == 1 {
		changes[0].expected, err = s.Client.Send(ctx, requests[0])
		return err
	}
	results, err := s.Client.Commit(ctx, requests)
	if err != nil {
		return err
	}
	for i, c := range changes {
		c.expected = results[i].Warnings
	}
	for _, c := range incomplete {
		c.request = c.rewrite
		if err := s.write(ctx, step{c}); err != nil {
			//nolint:errorlint // the transaction was stored, so this must not pass for its refusal
			return fmt.Errorf("give %s its fixedIp: %v; run the command again", c.objectID, err)
		}
	}
	return nil
}
