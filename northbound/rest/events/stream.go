package events

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"
)

// ContentType is the media type of a Stream.
const ContentType = "text/event-stream"

// Stream writes server-sent events to one client. Every write has a deadline.
type Stream struct {
	w       http.ResponseWriter
	control *http.ResponseController
	timeout time.Duration
}

// Open sends the header. The server's own deadlines are those of short requests:
// that of reading would end the stream too.
func Open(w http.ResponseWriter, timeout time.Duration) (*Stream, error) {
	s := &Stream{w: w, control: http.NewResponseController(w), timeout: timeout}
	if err := s.control.SetReadDeadline(time.Time{}); err != nil {
		return nil, fmt.Errorf("open an event stream: %w", err)
	}
	h := s.w.Header()
	h.Set("Content-Type", ContentType)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // nginx would hold events back
	w.WriteHeader(http.StatusOK)
	return s, nil
}

func (s *Stream) write(text string) error {
	if err := s.control.SetWriteDeadline(time.Now().Add(s.timeout)); err != nil {
		return err
	}
	_, err := io.WriteString(s.w, text)
	return err
}

// flush sends what was written. Until then it may stay in a buffer.
func (s *Stream) flush() error {
	if err := s.control.SetWriteDeadline(time.Now().Add(s.timeout)); err != nil {
		return err
	}
	return s.control.Flush()
}

// event writes one event; revision 0: without an id.
func (s *Stream) event(e event, revision int64) error {
	// JSON has no line breaks.
	text := "event: " + e.name + "\ndata: " + string(e.data) + "\n"
	if revision > 0 {
		text += "id: " + strconv.FormatInt(revision, 10) + "\n"
	}
	return s.write(text + "\n")
}

// batch writes the events of a batch, of which the last has the id.
func (s *Stream) batch(b *batch) error {
	for i, e := range b.events {
		var id int64
		if i == len(b.events)-1 {
			id = b.revision
		}
		if err := s.event(e, id); err != nil {
			return err
		}
	}
	return nil
}

// Why a stream is cut off.
var (
	ErrSlow    = errors.New("the client reads too slowly: the next events are no longer available")
	ErrRevoked = errors.New("the account is no longer authorized")
)

// Follow sends events until the client goes, is too slow, may not read any more, or
// the stream is to end. It calls authorized before whatever it sends. With resume it
// starts after revision since.
func (f *Feed) Follow(ctx context.Context, st *Stream, since int64, resume bool, authorized func() bool) error {
	place, revision := f.end()
	if resume {
		var held bool
		if place, revision, held = f.join(since); !held {
			if err := st.event(resync(revision, "events after revision "+strconv.FormatInt(since, 10)+" are not available"), revision); err != nil {
				return err
			}
		}
	}
	// Without data this is not an event; the client keeps the id.
	if err := st.write("id: " + strconv.FormatInt(revision, 10) + "\n\n"); err != nil {
		return err
	}
	end := time.NewTimer(f.limits.Life)
	defer end.Stop()
	alive := time.NewTicker(f.limits.KeepAlive)
	defer alive.Stop()
	for {
		if !authorized() {
			return ErrRevoked
		}
		b, wake, lost := f.at(place)
		switch {
		case lost:
			return ErrSlow
		case b != nil:
			if err := st.batch(b); err != nil {
				return err
			}
			place++
			continue
		}
		if err := st.flush(); err != nil {
			return err
		}
		select {
		case <-wake:
		case <-alive.C:
			if err := st.write(": kept alive\n\n"); err != nil {
				return err
			}
		case <-end.C:
			return nil
		case <-f.done:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}
