package client

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net/http"
	"time"
)

// maxSilence is three times the interval of a stream's signs of life.
const maxSilence = 45 * time.Second

// Watch calls changed when the stream of events has begun, and after each revision with events. It
// returns nil when the server ends the stream, which it does once an hour.
func (c Client) Watch(ctx context.Context, changed func()) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(maxSilence, func() { cancel(fmt.Errorf("the server has sent nothing for %s", maxSilence)) })
	defer silence.Stop()
	resp, err := c.Open(ctx, http.MethodGet, ownPath+"/events", nil)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, maxAnswer)
	for lines.Scan() {
		silence.Reset(maxSilence)
		if bytes.HasPrefix(lines.Bytes(), []byte("id:")) {
			changed()
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("read events: %w", err)
	}
	return nil
}
