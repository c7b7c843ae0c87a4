package gate

import (
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
	"unicode"
	"unicode/utf8"

	"golang.org/x/time/rate"

	"kvnet/model"
)

// Auditor writes who has tried to change what, and what became of it: one line
// for each call that changes something or would have. Bodies and credentials are
// never in it; what comes from clients is cut and has no control characters.
type Auditor struct {
	log *slog.Logger
	// strangers bounds the lines about those who have not signed in, whom nobody
	// else bounds; missed counts the lines that it left out.
	strangers *rate.Limiter
	missed    atomic.Int64
}

// NewAuditor returns an Auditor that writes to log.
func NewAuditor(log *slog.Logger) *Auditor {
	return &Auditor{log: log, strangers: rate.NewLimiter(5, 20)}
}

// Write writes the line of a call that has been answered. acc is nil if the client has not signed in,
// and object is the key of what the request is about, if known.
func (a *Auditor) Write(r *http.Request, acc *Account, object string, began time.Time, status int) {
	attrs := make([]slog.Attr, 0, 9)
	if acc != nil {
		attrs = append(attrs, slog.String("user", printable(acc.Name)))
	} else {
		if !a.strangers.Allow() {
			a.missed.Add(1)
			return
		}
		// The name that was tried may be a password in the wrong place.
		attrs = append(attrs, slog.String("user", "-"))
		if missed := a.missed.Swap(0); missed > 0 {
			attrs = append(attrs, slog.Int64("missed", missed))
		}
	}
	path := r.URL.EscapedPath()
	if p, err := url.PathUnescape(path); err == nil {
		path = p
	}
	attrs = append(attrs, slog.String("method", r.Method), slog.String("path", printable(path)))
	if object != "" {
		attrs = append(attrs, slog.String("object", printable(object)))
	}
	attrs = append(attrs, slog.Int("status", status), slog.String("from", r.RemoteAddr),
		slog.Duration("took", time.Since(began)))
	a.log.LogAttrs(r.Context(), slog.LevelInfo, "REST write", attrs...)
}

// printable is a value from outside as it appears in the log: cut, and with
// escapes for what doesn't print.
func printable(s string) string {
	s = model.Shown(s)
	if utf8.ValidString(s) && strings.IndexFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) < 0 {
		return s
	}
	q := strconv.Quote(s)
	return q[1 : len(q)-1]
}
