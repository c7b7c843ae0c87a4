package rest

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
)

// readyTimeout bounds how long /readyz waits for the store.
const readyTimeout = 2 * time.Second

func (s *Server) healthRoutes() []route {
	return []route{
		{method: http.MethodGet, path: "/livez", public: true, stateless: true, long: true, handle: s.live},
		{method: http.MethodGet, path: "/readyz", public: true, stateless: true, handle: s.ready},
		{method: http.MethodGet, path: nodesPath + "/healthz", output: true, long: true, handle: s.healthz},
	}
}

// live says that the process answers.
//
// @ID       livez
// @Summary  Liveness probe
// @Tags     health
// @Success  200 {object} object{status=string} "the process is alive"
// @x-public true
// @x-added  true
// @Router   /livez [get]
func (s *Server) live(c *gin.Context) error {
	return s.answer(c, http.StatusOK, map[string]string{"status": "alive"})
}

// ready says whether this server can serve clients: it has read what is stored,
// the store takes more, and not all switches refuse this server.
//
// @ID          readyz
// @Summary     Readiness probe
// @Description The server is not ready, and says why, while it has not loaded the store, the store does not respond, or all connected switches belong to another kvnet or know a newer leader. The last usually means a wrong data directory. Other requests are still served.
// @Tags     health
// @Success  200 {object} object{status=string} "the server is ready"
// @Failure  503
// @x-public true
// @x-added  true
// @Router   /readyz [get]
func (s *Server) ready(c *gin.Context) error {
	if !s.db.Snapshot().Complete() {
		return s.notYet()
	}
	ctx, cancel := context.WithTimeout(c.Request.Context(), s.withGrace(readyTimeout))
	defer cancel()
	if err := s.store.Ping(ctx); err != nil {
		return &apiError{code: http.StatusServiceUnavailable, retryAfter: 1, message: "the store does not respond", cause: err}
	}
	if why := s.refused(); why != "" {
		return &apiError{code: http.StatusServiceUnavailable, retryAfter: 1, expected: true, message: why}
	}
	return s.answer(c, http.StatusOK, map[string]string{"status": "ready"})
}

// notYetFor is the answer of a server that has not read what is stored to a request.
func (s *Server) notYetFor(c *gin.Context) error {
	e := s.notYet()
	if c.Request.Method != http.MethodGet && c.Request.Method != http.MethodHead {
		e.message += "; nothing was stored"
	}
	return e
}

// notYet is the answer of a server that has not read what is stored.
func (s *Server) notYet() *apiError {
	return &apiError{code: http.StatusServiceUnavailable, retryAfter: 1, expected: true, message: s.waiting()}
}

// healthz says whether the Kubernetes API can be used: the leader's watcher reads it,
// and not all nodes wait for their bootstrap.
// ONOS also compares its workers with those of Kubernetes.
//
// @ID          nodeHealthz
// @Summary     Check the connection to the Kubernetes API
// @Tags        node
// @Produce     json
// @Success     200 {object} object{apiConfig=string} "apiConfig is ok or error"
// @Router      /onos/kubevirtnode/node/healthz [get]
func (s *Server) healthz(c *gin.Context) error {
	result := "error"
	db := s.db.Snapshot()
	if !allInit(db) && s.kubernetesUsable(c, db.APIConfig()) {
		result = "ok"
	}
	return s.answer(c, http.StatusOK, map[string]string{"apiConfig": result})
}

// kubernetesUsable returns the watcher's result. While there is none, as during an election, it
// reports whether the API server of config, which may be nil, accepts a connection.
func (s *Server) kubernetesUsable(c *gin.Context, config *model.APIConfig) bool {
	if report, err := s.watcherReport(c); err == nil && (report.Connected || report.Reason != "") {
		return report.Connected
	}
	return config != nil && s.reachable(c.Request.Context(), config)
}

// watcherReport returns the report of the leader's Kubernetes watcher. On a follower, concurrent
// callers share one request, because the leader serves few forwarded requests at a time.
func (s *Server) watcherReport(c *gin.Context) (api.KubernetesReport, error) {
	if s.leader == nil || !s.leader.Elsewhere() {
		return s.inspector.Kubernetes()
	}
	const path = ownPath + "/kubernetes"
	shared, err, _ := s.reaching.Do(path, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(c.Request.Context()), reachTimeout)
		defer cancel()
		return s.askLeader(ctx, c, http.MethodGet, path)
	})
	var report api.KubernetesReport
	if err != nil {
		return report, err
	}
	response := shared.(passedAnswer)
	if response.Status != http.StatusOK {
		return report, fmt.Errorf("the leader responds with status %d", response.Status)
	}
	err = json.Unmarshal(response.Body, &report)
	return report, err
}

// allInit reports whether there are nodes and all are in state INIT.
func allInit(db state.Snapshot) bool {
	any := false
	for n := range db.Nodes() {
		if db.NodeState(n.Hostname) != model.NodeInit {
			return false
		}
		any = true
	}
	return any
}

// reachTimeout bounds how long /healthz waits for the leader, and for the API server.
const reachTimeout = 2 * time.Second

// reachable reports whether the API server takes a connection. Calls at the same
// time share one attempt, so that many clients open no more connections than one.
func (s *Server) reachable(ctx context.Context, config *model.APIConfig) bool {
	address := netip.AddrPortFrom(config.IPAddress, uint16(config.Port)).String()
	_, err, _ := s.reaching.Do(address, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reachTimeout)
		defer cancel()
		return nil, s.reach(ctx, address)
	})
	return err == nil
}

// connects opens a TCP connection and closes it.
func connects(ctx context.Context, address string) error {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}
