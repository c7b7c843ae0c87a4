package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/api/slowreader"
)

// Capture writes the packets of a VM to a new file, or to s.Out if file is "-". All else goes to s.Err.
// An end of ctx is no failure, and neither is an output whose reader has gone.
func (s Session) Capture(ctx context.Context, q api.CaptureQuery, file string) error {
	q.VM = s.qualifiedEnd(q.VM)
	if file == "-" {
		_, err := s.capture(ctx, q, pipeWriter{ctx, s.Out})
		return err
	}
	// Unlike a backup, a capture is of use while it grows, and if it breaks off.
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, syscall.EROFS) { // as in a server's pod
		return fmt.Errorf("capture: %w; through kubectl exec, write -w - > FILE", err)
	}
	if err != nil {
		return fmt.Errorf("capture: %w", err)
	}
	started, err := s.capture(ctx, q, f)
	err = errors.Join(err, f.Close())
	if !started {
		err = errors.Join(err, os.Remove(file))
	}
	return err
}

func (s Session) capture(ctx context.Context, q api.CaptureQuery, w io.Writer) (started bool, err error) {
	status, err := s.Client.Capture(ctx, q, w, func(status api.CaptureStatus) {
		started = true
		s.notef("Capturing %s on %s, interface %s, for at most %s.\n", model.Workload(status.VM), status.Node, status.Interface, q.Duration())
	})
	if !started {
		return false, fmt.Errorf("capture: %w", err)
	}
	s.notef("Packets captured: %d. Lost: %d.\n", status.Packets, status.Lost)
	if status.Lost > 0 {
		s.notef("Packets came faster than they were read, so the capture lacks some. Use a filter, --snaplen or a faster reader.\n")
	}
	switch {
	case err == nil:
	case errors.Is(err, syscall.EPIPE) || errors.Is(context.Cause(ctx), syscall.EPIPE):
		status.Reason = "the reader has closed the output"
	case ctx.Err() != nil:
		status.Reason = "interrupted"
	default:
		return true, fmt.Errorf("capture broke off: %w", err)
	}
	s.notef("Ended: %s.\n", status.Reason)
	return true, nil
}

// interruptGrace lets a write finish after an interrupt, so that the reader gets no partial packet.
const interruptGrace = time.Second

// pipeWriter gives up on a reader that does not read. Otherwise the command would outlive its capture, and ignore
// interrupts. A write to standard output cannot be cancelled, so it is left to end with the process.
type pipeWriter struct {
	ctx context.Context
	w   io.Writer
}

func (p pipeWriter) Write(b []byte) (int, error) {
	written := make(chan error, 1)
	go func() {
		_, err := p.w.Write(b)
		written <- err
	}()
	timeout := time.NewTimer(slowreader.Timeout())
	defer timeout.Stop()
	defer context.AfterFunc(p.ctx, func() { timeout.Reset(interruptGrace) })()
	select {
	case err := <-written:
		if err != nil {
			return 0, err
		}
		return len(b), nil
	case <-timeout.C:
		return 0, fmt.Errorf("the output was not read for %s", slowreader.Timeout())
	}
}
