package rest

import (
	"context"
	"net/http"
	"strconv"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis/check"
	"kvnet/northbound/rest/internal/inventory"
)

const (
	defaultSearchLimit = 50
	maxSearchLimit     = 1000
	maxSearchOffset    = 1 << 30
)

// inventoryRoutes feed the status page. Warnings depend on what only the leader observes.
func (s *Server) inventoryRoutes() []route {
	return []route{
		{method: http.MethodGet, path: ownPath + "/inventory", output: true, handle: s.inventory},
		{method: http.MethodGet, path: ownPath + "/search", output: true, by: leaderOnly, handle: s.search},
		{method: http.MethodGet, path: ownPath + "/topology", output: true, by: leaderOnly, handle: s.topology},
	}
}

// inventory counts the stored objects.
//
// @ID      getInventory
// @Summary Number of objects by kind, and their namespaces
// @Tags    inspection
// @Produce json
// @Success 200 {object} api.Inventory "the counts"
// @x-added true
// @Router  /kvnet/v1/inventory [get]
func (s *Server) inventory(c *gin.Context) error {
	return answerShared(s, c, nil, func(context.Context) (api.Inventory, error) { return inventory.Count(s.db.Snapshot()), nil })
}

// search finds objects of all kinds.
//
// @ID          search
// @Summary     Find objects by name, address or MAC
// @Description The best matches come first, and among equal ones those with problems. A whole IP address also finds the networks that contain it, the load balancers that have it as a member, and the target of a floating IP.
// @Tags        inspection
// @Produce     json
// @Param       q         query string  false "a part of a name, an address or a MAC; case is ignored"
// @Param       kind      query string  false "only this kind" Enums(router,network,port,floating-ip,security-group,loadbalancer,node,firewall-policy)
// @Param       router    query string  false "only what is behind this router"
// @Param       network   query string  false "only what is in this network"
// @Param       namespace query string  false "only what is in this namespace"
// @Param       offset    query integer false "the number of matches to skip" minimum(0) maximum(1073741824)
// @Param       limit     query integer false "the size of the page" minimum(0) maximum(1000) default(50)
// @Success     200 {object} api.SearchResult "one page of matches"
// @Failure     400
// @x-added     true
// @Router      /kvnet/v1/search [get]
func (s *Server) search(c *gin.Context) (err error) {
	q := inventory.Query{Text: c.Query("q"), Kind: model.Kind(c.Query("kind")), Scope: queryScope(c)}
	if q.Kind != "" && !inventory.HasKind(q.Kind) {
		return badRequest("kind: there is no kind %q", model.Shown(string(q.Kind)))
	}
	if q.Offset, err = queryCount(c, "offset", 0, maxSearchOffset); err != nil {
		return err
	}
	if q.Limit, err = queryCount(c, "limit", defaultSearchLimit, maxSearchLimit); err != nil {
		return err
	}
	return answerShared(s, c, nil, func(ctx context.Context) (api.SearchResult, error) { return inventory.Search(s.site(ctx), q), nil })
}

// topology returns the graph that the status page draws.
//
// @ID          getTopology
// @Summary     The graph of a router, a network or a namespace
// @Description Give exactly one parameter. The graph has external networks, routers, networks, load balancers and ports. Its size is bounded: omitted objects are counted, and objects with problems are omitted last.
// @Tags        inspection
// @Produce     json
// @Param       router    query string false "the name of a router" extensions(x-example=r1)
// @Param       network   query string false "the id of a network"
// @Param       namespace query string false "a namespace"
// @Success     200 {object} api.Topology "the graph"
// @Failure     400,404
// @x-added     true
// @Router      /kvnet/v1/topology [get]
func (s *Server) topology(c *gin.Context) error {
	scope := queryScope(c)
	var kind, name string
	switch scope {
	case api.Scope{}:
		return badRequest("one of router, network and namespace is required")
	case api.Scope{Router: scope.Router}:
		kind, name = "router", scope.Router
	case api.Scope{Network: scope.Network}:
		kind, name = "network", scope.Network
	case api.Scope{Namespace: scope.Namespace}:
		kind, name = "network, router or VM in namespace", scope.Namespace
	default:
		return badRequest("router, network and namespace cannot be used together")
	}
	return answerShared(s, c, nil, func(ctx context.Context) (api.Topology, error) {
		graph := inventory.Topology(s.site(ctx), scope)
		if len(graph.Vertices) == 0 {
			return graph, refuse(http.StatusNotFound, "there is no %s %q", kind, model.Shown(name))
		}
		return graph, nil
	})
}

// site returns the current state with the findings of its objects.
func (s *Server) site(ctx context.Context) inventory.Site {
	db := s.db.Snapshot()
	return inventory.Site{Snapshot: db, StateOf: check.Objects(s.checkSources(ctx, db))}
}

func (s *Server) checkSources(ctx context.Context, db state.Snapshot) check.Sources {
	if s.leaderSources == nil {
		return check.Sources{DB: db}
	}
	return s.leaderSources(ctx, db)
}

func queryScope(c *gin.Context) api.Scope {
	return api.Scope{Router: c.Query("router"), Network: c.Query("network"), Namespace: c.Query("namespace")}
}

// queryCount returns a parameter that is a number from 0 to most.
func queryCount(c *gin.Context, name string, absent, most int) (int, error) {
	text, given := c.GetQuery(name)
	if !given {
		return absent, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 || n > most {
		return 0, badRequest("%s: %q is not a number from 0 to %d", name, model.Shown(text), most)
	}
	return n, nil
}
