package jsonl

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestFollowSaysWhyAStreamEnded(t *testing.T) {
	for name, c := range map[string]struct {
		sent string
		// staysOpen leaves the stream open after sent.
		staysOpen bool
		handling  time.Duration
		want      []int
		err       string
	}{
		"done":            {sent: "1\n0\n2\n", want: []int{1, 0}},
		"slow but steady": {sent: "1\n2\n0\n", handling: 900 * time.Millisecond, want: []int{1, 2, 0}},
		"closed early":    {sent: "1\n", want: []int{1}, err: "unexpected EOF"},
		"malformed":       {sent: "1\nx\n", want: []int{1}, err: "malformed line"},
		"long line":       {sent: strings.Repeat(" ", 100) + "1\n", err: "too long"},
		"silent":          {sent: "1\n[", staysOpen: true, want: []int{1}, err: "nothing has arrived for 1s"},
		"stalled":         {sent: "1\n", staysOpen: true, handling: time.Minute, want: []int{1}, err: "the output was not read for 1s"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stream := Stream{MaxLine: 64, Timeout: time.Second, Open: func(ctx context.Context) (io.ReadCloser, error) {
					rest, w := io.Pipe()
					context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })
					if !c.staysOpen {
						w.Close()
					}
					return io.NopCloser(io.MultiReader(strings.NewReader(c.sent), rest)), nil
				}}
				var got []int
				err := Follow(t.Context(), stream, func(n int) (bool, error) {
					got = append(got, n)
					time.Sleep(c.handling)
					return n == 0, nil
				})
				if !slices.Equal(got, c.want) || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
					t.Errorf("got %v and %v, want %v and %q", got, err, c.want, c.err)
				}
			})
		})
	}
}
