package rest

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/northbound/api"
)

func (s *Server) dryRunRoutes() []route {
	return []route{
		{method: http.MethodPost, path: ownPath + "/dry-run", input: true, bulk: true, output: true, costly: true, handle: s.dryRun},
	}
}

// dryRun passes requests to the handlers of real writes, on a copy of the store.
//
// @ID          dryRun
// @Summary     Try writes without storing anything
// @Description The requests run in order on a copy of the store, so each sees the effect of the earlier ones. They may create, replace or delete nodes, networks, security groups, firewall policies, routers, ports, load balancers and floating IPs.
// @Tags        diagnosis
// @Accept      json
// @Produce     json
// @Param       requests body api.DryRun true "the writes"
// @Success     200 {object} api.DryRunReport "the response that each write would get"
// @Failure     400
// @x-added     true
// @Router      /kvnet/v1/dry-run [post]
func (s *Server) dryRun(c *gin.Context) error {
	requests, err := api.ReadDryRun(bodyOf(c))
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
		if report.Results[i], err = sandbox.try(c.Request.Context(), r); err != nil {
			return badRequest("requests[%d].%s", i, err)
		}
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
	box := sandbox{routes: newRouter(), server: &Server{
		store: copied, db: db, limits: s.limits, managesBridges: s.managesBridges, metrics: s.metrics, outbox: s.outbox,
		requiresAgents: s.requiresAgents,
	}}
	for _, r := range slices.Concat(box.server.networkRoutes(), box.server.nodeRoutes(), box.server.addedRoutes()) {
		if r.writes() {
			box.routes.Handle(r.method, r.path, func(c *gin.Context) { box.serve(c, r) })
		}
	}
	return box, nil
}

// trial is a request to a sandbox, with its refusal.
type trial struct {
	body    []byte
	refusal *apiError
}

type trialKey struct{}

func (b sandbox) serve(c *gin.Context, r route) {
	t := c.Request.Context().Value(trialKey{}).(*trial)
	callOf(c).body = t.body
	if limit := b.server.bodyLimit(&r); int64(len(t.body)) > limit {
		t.refusal = bodyTooLong(limit)
	} else if err := r.handle(c); err != nil {
		t.refusal = asAPIError(err)
	}
}

// try returns the result of one request. An error names the field that makes it no request.
func (b sandbox) try(ctx context.Context, w api.WriteRequest) (api.WriteResult, error) {
	t := &trial{body: w.Body}
	request, err := http.NewRequestWithContext(context.WithValue(ctx, trialKey{}, t), w.Method, w.Path, nil)
	if err != nil || !writes(w.Method) || !strings.HasPrefix(w.Path, "/") {
		return api.WriteResult{}, badRequest("method and path: %q %q is not a write", model.Shown(w.Method), model.Shown(w.Path))
	}
	if w.IfMatch != "" {
		request.Header.Set("If-Match", w.IfMatch)
	}
	normalizePath(request)
	response := &passedAnswer{Headers: http.Header{}}
	b.routes.ServeHTTP(response, request)
	result := api.WriteResult{Status: response.Status}
	if t.refusal != nil {
		result.Status, result.Message = t.refusal.code, t.refusal.message
		if holder := t.refusal.holder; holder != nil {
			result.Holder = &api.ObjectRef{Kind: string(holder.Kind()), Key: holder.Key()}
		}
	} else if result.Status >= http.StatusBadRequest {
		result.Message = "no route writes objects with this method and path"
	}
	for _, header := range response.Headers.Values("Warning") {
		if text, err := strconv.Unquote(header[strings.IndexByte(header, '"'):]); err == nil {
			result.Warnings = append(result.Warnings, text)
		}
	}
	return result, nil
}
