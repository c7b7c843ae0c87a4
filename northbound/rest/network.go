package rest

import (
	"errors"
	"net/http"

	"github.com/gin-gonic/gin"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
)

const networksPath = networkingPath + "/network"

func (s *Server) networkRoutes() []route {
	return []route{
		{method: http.MethodGet, path: networksPath, output: true, handle: s.listNetworks},
		{method: http.MethodPost, path: networksPath, input: true, output: true, handle: s.createNetwork},
		{method: http.MethodGet, path: networksPath + "/:id", output: true, handle: s.getNetwork},
		{method: http.MethodPut, path: networksPath + "/:id", input: true, output: true, handle: s.updateNetwork},
		// These two declare no type of answer in ONOS, so no Accept is refused.
		{method: http.MethodDelete, path: networksPath + "/:id", handle: s.deleteNetwork},
		{method: http.MethodGet, path: networksPath + "/exist/:id", handle: s.networkExists},
		{method: http.MethodGet, path: networksPath + "/:id/addresses", output: true, handle: s.networkAddresses},
	}
}

// listNetworks lists all networks.
//
// @ID      listNetworks
// @Summary List networks
// @Tags    network
// @Produce json
// @Success 200 {object} object{networks=[]api.Network} "the networks, in no particular order"
// @Router  /onos/kubevirtnetworking/network [get]
func (s *Server) listNetworks(c *gin.Context) error {
	return s.answerList(c, "networks", model.KindNetwork)
}

// getNetwork shows one network.
//
// @ID      getNetwork
// @Summary Get a network
// @Tags    network
// @Produce json
// @Param   id path string true "networkId of the network" extensions(x-example=net1)
// @Success 200 {object} api.Network "the network"
// @Failure 400,404
// @x-etag  true
// @Router  /onos/kubevirtnetworking/network/{id} [get]
func (s *Server) getNetwork(c *gin.Context) error {
	db, n, err := s.networkOf(c)
	if err != nil {
		return err
	}
	return s.answerObject(c, db, n)
}

// networkOf returns the network that a request names, and the state that it is of.
func (s *Server) networkOf(c *gin.Context) (state.Snapshot, *model.Network, error) {
	db := s.db.Snapshot()
	id, err := param(c, "id")
	if err != nil {
		return db, nil, err
	}
	n := db.Network(id)
	if n == nil {
		return db, nil, refuse(http.StatusNotFound, "Network is not found for %s", model.Shown(id))
	}
	return db, n, nil
}

// networkExists says whether there is a network of an id.
//
// @ID          networkExists
// @Summary     Check whether a network exists
// @Description The status is 200 in both cases.
// @Tags        network
// @Param       id path string true "networkId of the network" extensions(x-example=net1)
// @Success     200 {object} object{result=bool} "whether it exists"
// @Failure     400
// @Router      /onos/kubevirtnetworking/network/exist/{id} [get]
func (s *Server) networkExists(c *gin.Context) error {
	id, err := param(c, "id")
	if err != nil {
		return err
	}
	return s.answer(c, http.StatusOK, map[string]bool{"result": s.db.Snapshot().Network(id) != nil})
}

// createNetwork stores a new network.
//
// @ID          createNetwork
// @Summary     Create a network
// @Description A network with inconsistent values, such as a gatewayIp outside cidr, is stored with a Warning header. An existing networkId is refused with 400, as in ONOS.
// @Tags        network
// @Accept      json
// @Produce     json
// @Param       network body api.Network true "the network"
// @Param       allocate query bool false "with true, the server allocates segmentId of a tunnel network if the body leaves it out"
// @Success     201 "the network is stored"
// @Failure     409,507
// @Router      /onos/kubevirtnetworking/network [post]
func (s *Server) createNetwork(c *gin.Context) error {
	n, err := decodeBody[api.Network](c)
	if err != nil {
		return err
	}
	about(c, n.Key())
	ctx, cancel := s.storeContext(c)
	defer cancel()
	before := s.db.Snapshot()
	stored, rev, err := s.create(ctx, c, n, n.Apply(nil))
	if errors.Is(err, store.ErrExists) {
		return badRequest("%s already exists", model.Shown(n.Key()))
	} else if err != nil {
		return storeFault(err)
	}
	s.settle(c, rev)
	s.warnOfWrite(c, diagnosis.Write{Before: before, New: stored})
	c.Header("Location", location(c.Request, networksPath, n.Key()))
	empty(c, http.StatusCreated)
	return nil
}

// updateNetwork replaces a network.
//
// @ID          updateNetwork
// @Summary     Replace a network
// @Description The body is the whole network; its networkId must match the path. A network that doesn't exist is refused with 400, as in ONOS.
// @Tags        network
// @Accept      json
// @Produce     json
// @Param       id      path string      true "networkId of the network" extensions(x-example=net1)
// @Param       network body api.Network true "the network"
// @Param       allocate query bool false "with true, the server allocates segmentId of a tunnel network if the body leaves it out"
// @Success     200 "the network is replaced"
// @Failure     507
// @Failure     409 "another network uses its segmentId, it belongs to a team in Kubernetes, or concurrent changes kept conflicting"
// @x-etag      true
// @Router      /onos/kubevirtnetworking/network/{id} [put]
func (s *Server) updateNetwork(c *gin.Context) error {
	id, err := param(c, "id")
	if err != nil {
		return err
	}
	n, err := decodeBody[api.Network](c)
	if err != nil {
		return err
	}
	if n.Key() != id {
		return badRequest("Invalid networkId in network update request: networkId %q is not %q of the path", model.Shown(n.Key()), model.Shown(id))
	}
	ctx, cancel := s.storeContext(c)
	defer cancel()
	var former model.Object
	before := s.db.Snapshot()
	stored, rev, err := s.update(ctx, c, model.KindNetwork, n, func(_, old model.Object) error {
		former = old
		return nil
	})
	if errors.Is(err, store.ErrNotFound) {
		return badRequest("%s does not exist", model.Shown(id))
	} else if err != nil {
		return storeFault(err)
	}
	s.settle(c, rev)
	s.warnOfWrite(c, diagnosis.Write{Before: before, Old: former, New: stored, Request: n})
	empty(c, http.StatusOK)
	return nil
}

// deleteNetwork deletes a network.
//
// @ID          deleteNetwork
// @Summary     Delete a network
// @Description As in ONOS, a network that does not exist is refused with 400, and a network in use is deleted; a Warning header names the objects that use it. The bridge of a tunnel network stays on nodes where VMs are still attached to it, and a Warning header says so.
// @Tags        network
// @Param       id path string true "networkId of the network" extensions(x-example=net1)
// @Success     204 "the network is deleted"
// @Failure     400,409,507
// @x-etag      true
// @Router      /onos/kubevirtnetworking/network/{id} [delete]
func (s *Server) deleteNetwork(c *gin.Context) error {
	id, err := param(c, "id")
	if err != nil {
		return err
	}
	ctx, cancel := s.storeContext(c)
	defer cancel()
	db := s.db.Snapshot()
	rev, err := s.delete(ctx, c, model.KindNetwork, id)
	if errors.Is(err, store.ErrNotFound) {
		return badRequest("%s does not exist", model.Shown(id))
	} else if err != nil {
		return storeFault(err)
	}
	s.settle(c, rev)
	if n := db.Network(id); n != nil && s.managesBridges {
		warnOf(c, diagnosis.KeptBridges(db, n))
	}
	s.warnOfWrite(c, diagnosis.Write{Before: db, Old: &model.Network{ID: id}})
	empty(c, http.StatusNoContent)
	return nil
}
