package rest

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/gin-gonic/gin"

	"kvnet/internal/jsonl"
	"kvnet/internal/tcptimeout"
	"kvnet/northbound/api"
	"kvnet/northbound/api/slowreader"
)

const (
	pcapType = "application/vnd.tcpdump.pcap"
	// captureTrailer begins the names of the trailers.
	captureTrailer = "X-Kvnet-Capture-"
)

var errCaptureUnread = errors.New("the client does not read")

// connectionKey is that of a request's net.Conn in its context.
type connectionKey struct{}

func withConnection(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connectionKey{}, conn)
}

// captureWriter sends a capture to a client, as pcap or as lines.
type captureWriter struct {
	c       *gin.Context
	control *http.ResponseController
	lines   bool
	started bool
	// size counts the bytes of pcap, and last is the status of the last chunk.
	size int
	last api.CaptureStatus
}

func newCaptureWriter(c *gin.Context, lines bool) *captureWriter {
	return &captureWriter{c: c, control: http.NewResponseController(c.Writer), lines: lines}
}

// start replaces the deadlines of short requests.
func (w *captureWriter) start() error {
	w.started = true
	if w.lines {
		w.c.Header("Content-Type", jsonl.ContentType)
	} else {
		w.c.Header("Content-Type", pcapType)
		w.c.Header("Content-Disposition", `attachment; filename="kvnet.pcap"`)
	}
	w.c.Header("Cache-Control", "no-store")
	w.c.Header("X-Accel-Buffering", "no") // nginx would hold packets back
	w.c.Header("Connection", "close")     // other requests must not inherit the timeout
	conn, _ := w.c.Request.Context().Value(connectionKey{}).(net.Conn)
	return errors.Join(tcptimeout.Set(conn, slowreader.Timeout()), w.control.SetReadDeadline(time.Time{}))
}

func (w *captureWriter) write(chunk api.CaptureChunk) error {
	if !w.started {
		if err := w.start(); err != nil {
			return err
		}
	}
	w.size += len(chunk.Pcap)
	w.last = chunk.CaptureStatus
	deadline := time.Now().Add(slowreader.Timeout())
	err := w.control.SetWriteDeadline(deadline)
	if err == nil && w.lines {
		err = json.NewEncoder(w.c.Writer).Encode(chunk)
	} else if err == nil {
		_, err = w.c.Writer.Write(chunk.Pcap)
	}
	// gin hides the error of a flush. In HTTP/2 a deadline resets the stream even while nothing is written.
	if err != nil || w.control.Flush() != nil || time.Now().After(deadline) || w.control.SetWriteDeadline(time.Time{}) != nil {
		return errCaptureUnread
	}
	return nil
}

// finish tells the client how the capture has ended, and returns that.
func (w *captureWriter) finish(failure error) api.CaptureStatus {
	status := w.last
	if failure != nil {
		status.End = api.CaptureEndFailure
		status.Reason = failure.Error()
	}
	if errors.Is(failure, errCaptureUnread) {
		return status
	}
	if failure != nil && w.write(api.CaptureChunk{CaptureStatus: status}) != nil {
		return status
	}
	_ = w.control.SetWriteDeadline(time.Now().Add(slowreader.Timeout())) // fails only if the client has gone
	for name, value := range map[string]string{
		"Packets": strconv.FormatUint(status.Packets, 10),
		"Lost":    strconv.FormatUint(status.Lost, 10),
		"End":     string(status.End),
		"Reason":  strconv.QuoteToASCII(status.Reason),
	} {
		w.c.Header(http.TrailerPrefix+captureTrailer+name, value)
	}
	return status
}
