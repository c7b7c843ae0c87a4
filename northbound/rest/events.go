package rest

import (
	"context"
	"errors"
	"net/http"
	"os"
	"slices"
	"strconv"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/northbound/rest/events"
)

const streamType = events.ContentType

func (s *Server) eventRoutes() []route {
	return []route{
		{method: http.MethodGet, path: ownPath + "/events", long: true, handle: s.events},
		{method: http.MethodGet, path: ownPath + "/events/latest", output: true, handle: s.pastEvents},
	}
}

// events is GET /kvnet/v1/events: server-sent events (HTML standard, section 9.2).
//
// What a client can rely on: whoever lists a kind after it has connected, and
// applies what follows, has the latest version of everything. Versions between may
// be left out, an event may come twice, but nothing is ever missing without a
// RESYNC event, after which the client has to list everything again. The id of an
// event is the revision up to which everything has been sent. So only the last
// event of a revision has one: a client that loses the connection in the midst of
// a revision gets all of it again.
//
// @ID          streamEvents
// @Summary     Watch events
// @Description Server-sent events. event is ONOS's name for the change, and data has the object before and after it (null if absent). id is the last complete revision, and is set only on a revision's last event. A RESYNC event, whose data is a revision and a reason, means that events were missed: list everything again. The stream never ends, so try it with curl -N or kvnet get events --watch instead of this page.
// @Tags        inspection
// @Produce     text/event-stream,application/json
// @Param       since         query  integer false "first replay the events after this revision" minimum(0)
// @Param       Last-Event-ID header string  false "like since; an EventSource sends it when it reconnects"
// @Success     200 {object} api.Event "the events; this is the data of one"
// @Failure     400,406
// @x-added     true
// @Router      /kvnet/v1/events [get]
func (s *Server) events(c *gin.Context) error {
	if !accepts(c.Request, streamType, "text/*") {
		return refuse(http.StatusNotAcceptable, "the response is %s, which the Accept header %q excludes",
			streamType, model.Shown(c.Request.Header.Get("Accept")))
	}
	since, resume, err := sinceOf(c)
	if err != nil {
		return err
	}
	if c.Request.Method == http.MethodHead {
		c.Header("Content-Type", streamType)
		empty(c, http.StatusOK)
		return nil
	}
	select {
	case s.streams <- struct{}{}:
		defer func() { <-s.streams }()
	default:
		s.metrics.refused.WithLabelValues("streams").Inc()
		return &apiError{code: http.StatusServiceUnavailable, retryAfter: 5, message: "too many event streams are open"}
	}
	if err := s.awaitFeed(c.Request.Context()); err != nil {
		return err
	}
	s.metrics.streams.Inc()
	defer s.metrics.streams.Dec()
	st, err := events.Open(c.Writer, s.limits.Events.Write)
	if err != nil {
		return err
	}
	authorized := func() bool { return s.auth.Holds(accountOf(c)) }
	s.cut(c, s.feed.Follow(c.Request.Context(), st, since, resume, authorized))
	return nil
}

// sinceOf is the revision after which the client wants events. What an EventSource
// sends when it connects again is newer than what its address says.
func sinceOf(c *gin.Context) (since int64, ok bool, err error) {
	for _, in := range []struct{ name, value string }{
		{"the header Last-Event-ID", c.Request.Header.Get("Last-Event-ID")},
		{"since", c.Query("since")},
	} {
		if in.value == "" {
			continue
		}
		n, err := strconv.ParseInt(in.value, 10, 64)
		if err != nil || n < 0 {
			return 0, false, badRequest("%s: %q is not a revision", in.name, model.Shown(in.value))
		}
		return n, true, nil
	}
	return 0, false, nil
}

// awaitFeed waits until the feed knows what is stored.
func (s *Server) awaitFeed(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.limits.Wait)
	defer cancel()
	if s.feed.Await(ctx) {
		return nil
	}
	return &apiError{code: http.StatusServiceUnavailable, retryAfter: 1, message: "this server has no events yet"}
}

// cut says that a stream ended before its time. A client that goes is no news.
func (s *Server) cut(c *gin.Context, err error) {
	if errors.Is(err, events.ErrRevoked) {
		s.log.Info("event stream closed: the account is no longer authorized", "user", accountOf(c).Name, "from", c.Request.RemoteAddr)
		return
	}
	if !errors.Is(err, events.ErrSlow) && !errors.Is(err, os.ErrDeadlineExceeded) {
		return
	}
	s.metrics.cutStreams.Inc()
	s.log.Warn("event stream closed: the client reads too slowly", "user", accountOf(c).Name, "from", c.Request.RemoteAddr)
}

const maxPastEvents = 1000

// pastEvents is what `kvnet get events` calls.
//
// @ID          listEvents
// @Summary     List recent events
// @Description The recent events that this server has seen since it started, oldest first.
// @Tags        inspection
// @Produce     json
// @Param       kind    query string  false "only events about this kind" Enums(router,network,port,floating-ip,security-group,loadbalancer,node,firewall-policy,api-config)
// @Param       namespace query string false "only events about the objects of this namespace, and about floating IPs that had none"
// @Param       offset  query integer false "the number of latest events to skip" minimum(0) maximum(1073741824)
// @Param       limit   query integer false "the size of the page" minimum(0) maximum(1000) default(1000) extensions(x-example=20)
// @Param       objects query bool    false "false leaves out old and new, the whole objects" default(true)
// @Success     200 {object} object{events=[]api.PastEvent} "the events"
// @Failure     400
// @x-added     true
// @Router      /kvnet/v1/events/latest [get]
func (s *Server) pastEvents(c *gin.Context) error {
	kind := model.Kind(c.Query("kind"))
	if kind != "" && !slices.Contains(model.WantedKinds, kind) {
		return badRequest("kind: there is no kind %q", model.Shown(string(kind)))
	}
	offset, err := queryCount(c, "offset", 0, maxSearchOffset)
	if err != nil {
		return err
	}
	limit, err := queryCount(c, "limit", maxPastEvents, maxPastEvents)
	if err != nil {
		return err
	}
	objects, err := strconv.ParseBool(c.DefaultQuery("objects", "true"))
	if err != nil {
		return badRequest("objects: %q is neither true nor false", model.Shown(c.Query("objects")))
	}
	list, err := s.feed.Page(kind, c.Query("namespace"), offset, limit)
	if err != nil {
		return err
	}
	if !objects {
		for i := range list {
			list[i].Old, list[i].New = nil, nil
		}
	}
	return s.answer(c, http.StatusOK, map[string]any{"events": list})
}
