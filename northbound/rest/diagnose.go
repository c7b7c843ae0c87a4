package rest

import (
	"context"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/northbound/api"
)

// Diagnoser finds out why the network does what it does.
type Diagnoser interface {
	// RulesOf lists the rules that exist for an object. The error says why this server doesn't know.
	RulesOf(kind model.Kind, key string) (api.FlowsReport, error)
	// Trace traces a packet. The error is a *model.InvalidError if the query names nobody.
	Trace(ctx context.Context, q api.TraceQuery) (api.Trace, error)
	// Check looks at what usually goes wrong. With probe it sends test packets. With hosts it asks the
	// databases of the hosts although kvnet doesn't manage their bridges.
	Check(ctx context.Context, probe, hosts bool) []api.Finding
	// Internals tells of this server.
	Internals() (api.Internals, error)
}

// diagnoseTimeout bounds a trace or a check, with the wait for its turn.
const diagnoseTimeout = 40 * time.Second

func (s *Server) diagnoseRoutes() []route {
	if s.diagnoser == nil {
		return nil
	}
	return []route{
		{method: http.MethodGet, path: ownPath + "/describe/:kind/:key", output: true, by: leaderOnly, readsRules: true, handle: s.story},
		{method: http.MethodGet, path: ownPath + "/trace", output: true, by: leaderOnly, costly: true, readsRules: true, handle: s.trace},
		{method: http.MethodPost, path: ownPath + "/trace", output: true, by: leaderOnly, costly: true, readsRules: true, handle: s.traceLive},
		{method: http.MethodGet, path: ownPath + "/check", output: true, stateless: true, by: leaderOnly, readsRules: true, handle: s.check},
		{method: http.MethodPost, path: ownPath + "/check", output: true, stateless: true, by: leaderOnly, costly: true, readsRules: true, handle: s.checkLive},
		{method: http.MethodPost, path: ownPath + "/internals", output: true, stateless: true, by: leaderIfAsked, handle: s.internals},
	}
}

// check is what `kvnet check --passive` calls.
//
// @ID          check
// @Summary     Check for common problems
// @Description Servers, nodes, switches, ports and objects are checked. Each finding says what to do.
// @Tags        diagnosis
// @Produce     json
// @Param       hosts query bool false "query the hosts' OVSDB even if kvnet does not manage their bridges"
// @Success     200 {object} api.Checkup "the findings, the worst first"
// @Failure     400
// @x-added     true
// @x-rules     true
// @Router      /kvnet/v1/check [get]
func (s *Server) check(c *gin.Context) error {
	hosts, err := asked(c, "hosts")
	if err != nil {
		return err
	}
	return answerShared(s, c, s.costly, func(ctx context.Context) (api.Checkup, error) { return s.checkup(ctx, false, hosts), nil })
}

// checkLive is what `kvnet check` calls.
//
// @ID          checkLive
// @Summary     Check for common problems, with test packets
// @Description Like GET, but also sends test packets to detect blocked tunnels, MTU problems and other DHCP servers. This takes a few seconds.
// @Tags        diagnosis
// @Produce     json
// @Param       hosts query bool false "query the hosts' OVSDB even if kvnet does not manage their bridges"
// @Success     200 {object} api.Checkup "the findings, the worst first"
// @Failure     400
// @x-added     true
// @x-rules     true
// @Router      /kvnet/v1/check [post]
func (s *Server) checkLive(c *gin.Context) error {
	hosts, err := asked(c, "hosts")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Request.Context(), diagnoseTimeout)
	defer cancel()
	return s.answer(c, http.StatusOK, s.checkup(ctx, true, hosts))
}

func (s *Server) checkup(ctx context.Context, probe, hosts bool) api.Checkup {
	out := api.Checkup{Findings: append([]api.Finding{}, s.diagnoser.Check(ctx, probe, hosts)...)}
	db := s.db.Snapshot()
	for n := range db.Nodes() {
		if h := db.Host(n.Hostname); db.NodeStatus(n.Hostname).Operable() && (h == nil || h.Agent.Version == "") {
			out.NodesWithoutAgent++
		}
	}
	if step := db.Policy().TunnelEncryption().Step; step != model.EncryptionOff {
		out.EncryptionStep = step.String()
	}
	out.Time = time.Now()
	out.Sort()
	return out
}

// internals is a POST so that only admins get it: the log names accounts and their addresses.
//
// @ID          getInternals
// @Summary     Settings, log, metrics and goroutines of a server
// @Description Used by kvnet support-bundle. The response contains no secrets, and nothing is changed.
// @Tags        diagnosis
// @Produce     json
// @Param       leader query bool false "return the leader's data, if there is a leader"
// @Success     200 {object} api.Internals "the server"
// @Failure     400
// @x-added     true
// @Router      /kvnet/v1/internals [post]
func (s *Server) internals(c *gin.Context) error {
	out, err := s.diagnoser.Internals()
	if err != nil {
		return err
	}
	return s.answer(c, http.StatusOK, out)
}
