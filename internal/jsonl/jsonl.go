// Package jsonl reads streams that have a JSON value in each line.
package jsonl

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"
)

// ContentType is the media type of such a stream.
const ContentType = "application/jsonl"

// Stream is a source of lines.
type Stream struct {
	// Open returns the lines. Reading them must fail once the context has ended.
	Open func(context.Context) (io.ReadCloser, error)
	// MaxLine bounds the bytes of a line.
	MaxLine int
	// Timeout bounds Open, the wait for each line, and its handling.
	Timeout time.Duration
}

// Follow passes each line to handle, until that is done or fails. A stream that ends before is io.ErrUnexpectedEOF.
// While handle blocks for too long the stream is closed, so that its sender need not wait.
func Follow[T any](ctx context.Context, s Stream, handle func(T) (done bool, err error)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := func(problem string) *time.Timer {
		return time.AfterFunc(s.Timeout, func() { cancel(fmt.Errorf("%s for %s", problem, s.Timeout)) })
	}
	silence := limit("nothing has arrived")
	defer silence.Stop()
	body, err := s.Open(ctx)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	defer body.Close()
	lines := bufio.NewScanner(body)
	lines.Buffer(nil, s.MaxLine)
	for lines.Scan() {
		silence.Stop()
		var value T
		if err := json.Unmarshal(lines.Bytes(), &value); err != nil {
			// A stream that breaks off leaves a part of a line.
			return cmp.Or(context.Cause(ctx), lines.Err(), fmt.Errorf("malformed line: %w", err))
		}
		stall := limit("the output was not read")
		done, err := handle(value)
		stall.Stop()
		if done || err != nil {
			return err
		}
		silence.Reset(s.Timeout)
	}
	return cmp.Or(context.Cause(ctx), lines.Err(), io.ErrUnexpectedEOF)
}
