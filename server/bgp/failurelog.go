package bgp

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"
)

const checkPeer = "check that the peer runs, and has this server's address as a neighbour in kvnet's AS"

// failureLog is GoBGP's logger. Only its log says why a connection fails, so this reads the causes from it.
// No record goes further, so none can reveal a password.
type failureLog struct {
	session *session
	muted   atomic.Bool
}

// Enabled implements slog.Handler. An established session has a debug record for each route.
func (l *failureLog) Enabled(_ context.Context, level slog.Level) bool {
	return !l.muted.Load() && (level > slog.LevelDebug || !l.session.get().established())
}

// WithAttrs implements slog.Handler.
func (l *failureLog) WithAttrs([]slog.Attr) slog.Handler { return l }

// WithGroup implements slog.Handler.
func (l *failureLog) WithGroup(string) slog.Handler { return l }

// Handle implements slog.Handler.
func (l *failureLog) Handle(_ context.Context, r slog.Record) error {
	switch r.Message {
	case "failed to connect":
		l.session.fail(dialFailure(attribute(r, "Error").String()))
	case "outgoing connection IO error":
		l.session.fail(failure{"the peer closes the connection", checkPeer})
	case "prefix limit reached":
		l.session.fail(tooManyRoutes)
	case "sent notification":
		l.session.fail(notificationFailure("kvnet", r))
	case "received notification":
		l.session.fail(notificationFailure("the peer", r))
	}
	return nil
}

func attribute(r slog.Record, key string) (value slog.Value) {
	for a := range r.Attrs {
		if a.Key == key {
			value = a.Value
		}
	}
	return value
}

func dialFailure(text string) failure {
	if strings.HasSuffix(text, "timeout") { // TCP drops segments with a wrong signature silently
		return failure{"the peer does not respond", "check the password on both sides, hops, and firewalls for TCP port 179"}
	}
	return failure{"cannot connect: " + strings.TrimSpace(text[strings.LastIndex(text, ":")+1:]), checkPeer}
}

func notificationFailure(sender string, r slog.Record) failure {
	number := func(key string) uint8 {
		n, _ := attribute(r, key).Any().(int64)
		return uint8(n)
	}
	code := bgp.NewNotificationErrorCode(number("Code"), number("Subcode"))
	if code == bgp.NewNotificationErrorCode(bgp.BGP_ERROR_OPEN_MESSAGE_ERROR, bgp.BGP_ERROR_SUB_BAD_PEER_AS) {
		return failure{sender + " expects another AS number", "make each asn of --bgp agree with the peer's configuration"}
	}
	return failure{sender + " ended the session: " + code.String(), "read the peer's log"}
}
