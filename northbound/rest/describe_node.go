package rest

// The descriptions of the POSTs beside ONOS's GETs in nodeinit.go. They share
// their handlers with the GETs.

// @ID      postInitNode
// @Summary Bootstrap a node again
// @Tags    node
// @Produce json
// @Param   hostname path string true "hostname of the node" extensions(x-example=worker-1)
// @Success 200 {object} object "the node is bootstrapped again"
// @Failure 400,404,409,507
// @x-added true
// @Router  /onos/kubevirtnode/node/init/{hostname} [post]

// @ID      postInitAllNodes
// @Summary Bootstrap all nodes again
// @Tags    node
// @Produce json
// @Success 200 {object} object "the nodes are bootstrapped again"
// @Failure 409,507
// @x-added true
// @Router  /onos/kubevirtnode/node/init/all [post]

// @ID      postInitIncompleteNodes
// @Summary Bootstrap all nodes that aren't COMPLETE again
// @Tags    node
// @Produce json
// @Success 200 {object} object "these nodes are bootstrapped again"
// @Failure 409,507
// @x-added true
// @Router  /onos/kubevirtnode/node/init/incomplete [post]

// @ID         postSyncRules
// @Summary    Resynchronize the rules of all COMPLETE nodes
// @Tags       node
// @Produce    json
// @x-optional ["failed"]
// @Success    200 {object} object{failed=[]string} "an empty object; or failed, if nodes did not become COMPLETE in time"
// @Failure    409,507
// @x-added    true
// @Router     /onos/kubevirtnode/node/sync/rules [post]
