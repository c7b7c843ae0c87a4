package rest

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
)

func (s *Server) dryRunRoutes() []route {
	return []route{
		{method: http.MethodPost, path: ownPath + "/dry-run", input: true, bulk: true, output: true, stages: true, handle: s.dryRun},
	}
}

// dryRun passes requests to the handlers of real writes, on a copy of the store.
//
// @ID          dryRun
// @Summary     Try writes without storing anything
// @Description The requests run in order on a copy of the store, so each sees the effect of the earlier ones. They may create, replace or delete nodes, networks, security groups, firewall policies, routers, ports, load balancers and floating IPs, or be a transaction.
// @Tags        diagnosis
// @Accept      json
// @Produce     json
// @Param       requests body api.DryRun true "the writes"
// @Success     200 {object} api.DryRunReport "the response that each write would get"
// @Failure     400
// @x-added     true
// @Router      /kvnet/v1/dry-run [post]
func (s *Server) dryRun(c *gin.Context) error {
	requests, err := api.ReadWriteRequests(bodyOf(c))
	if err != nil {
		return err
	}
	sandbox, err := s.sandbox(c)
	if err != nil {
		return err
	}
	report := api.DryRunReport{Results: make([]api.WriteResult, len(requests))}
	for i, r := range requests {
		if err := c.Request.Context().Err(); err != nil {
			return unavailable("the dry run was cancelled", err)
		}
		t, err := sandbox.try(c.Request.Context(), r, false)
		if err != nil {
			return badRequest("requests[%d].%s", i, err)
		}
		report.Results[i] = t.result()
	}
	return s.answer(c, http.StatusOK, report)
}

// sandbox is a server that has only the routes that write objects, and a copy of the store.
type sandbox struct {
	server *Server
	routes *gin.Engine
}

func (s *Server) sandbox(c *gin.Context) (sandbox, error) {
	ctx, cancel := context.WithTimeout(c.Request.Context(), s.withGrace(s.limits.Store))
	defer cancel()
	copied, db, err := s.store.Sandbox(ctx)
	if err != nil {
		return sandbox{}, unavailable("nothing was tried", err)
	}
	box := s.sandboxOn(copied, db)
	box.add(box.server.transactionRoutes())
	return box, nil
}

func (s *Server) sandboxOn(copied Store, db *state.DB) sandbox {
	box := sandbox{routes: newRouter(), server: &Server{
		store: copied, db: db, limits: s.limits, managesBridges: s.managesBridges, metrics: s.metrics, outbox: s.outbox,
		requiresAgents: s.requiresAgents,
	}}
	box.add(slices.Concat(box.server.networkRoutes(), box.server.nodeRoutes(), box.server.addedRoutes()))
	return box
}

func (b sandbox) add(routes []route) {
	for _, r := range routes {
		if r.writes() {
			b.routes.Handle(r.method, r.path, func(c *gin.Context) { b.serve(c, r) })
		}
	}
}

// trial is a request to a sandbox, with its response.
type trial struct {
	body []byte
	// staged says that the write belongs to a transaction. Its warnings are found after the commit, from written.
	staged  bool
	written *diagnosis.Write

	status   int
	refusal  *apiError
	warnings []string
	results  []api.StoredWrite // of a transaction
}

type trialKey struct{}

// trialOf returns nil for a request that does not go to a sandbox.
func trialOf(c *gin.Context) *trial {
	t, _ := c.Request.Context().Value(trialKey{}).(*trial)
	return t
}

func (t *trial) result() api.WriteResult {
	result := api.WriteResult{Status: t.status, Warnings: t.warnings, Results: t.results}
	if r := t.refusal; r != nil {
		result.Status, result.Message, result.Holder, result.Request = r.code, r.message, r.holderRef(), r.request
	}
	return result
}

func (b sandbox) serve(c *gin.Context, r route) {
	t := trialOf(c)
	callOf(c).body = t.body
	if limit := b.server.bodyLimit(&r); int64(len(t.body)) > limit {
		t.refusal = bodyTooLong(limit)
	} else if err := r.handle(c); err != nil {
		t.refusal = asAPIError(err)
	}
}

// try passes one request to its handler. An error names the field that makes it no request.
func (b sandbox) try(ctx context.Context, w api.WriteRequest, staged bool) (*trial, error) {
	t := &trial{body: w.Body, staged: staged}
	request, err := http.NewRequestWithContext(context.WithValue(ctx, trialKey{}, t), w.Method, w.Path, nil)
	if err != nil || !writes(w.Method) || !strings.HasPrefix(w.Path, "/") {
		return nil, badRequest("method and path: %q %q is not a write", model.Shown(w.Method), model.Shown(w.Path))
	}
	if w.IfMatch != "" {
		request.Header.Set("If-Match", w.IfMatch)
	}
	normalizePath(request)
	response := &passedAnswer{Headers: http.Header{}}
	b.routes.ServeHTTP(response, request)
	if t.status = response.Status; t.refusal == nil && t.status >= http.StatusBadRequest {
		t.refusal = refuse(t.status, "no route writes objects with this method and path")
	}
	for _, header := range response.Headers.Values("Warning") {
		if text, err := strconv.Unquote(header[strings.IndexByte(header, '"'):]); err == nil {
			t.warnings = append(t.warnings, text)
		}
	}
	return t, nil
}
