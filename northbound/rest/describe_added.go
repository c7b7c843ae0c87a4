package rest

// The descriptions of the calls in added.go. One handler serves a call of all
// kinds, so they can't stand there.

// @ID      listRouters
// @Summary List routers
// @Tags    router
// @Produce json
// @Success 200 {object} object{routers=[]api.Router} "the routers, in no particular order"
// @Router  /onos/kubevirtnetworking/router [get]

// @ID          createRouter
// @Summary     Create a router
// @Description The networks and the gateway node need not exist yet. A given gateway takes effect immediately if its node is COMPLETE; without one, kvnet elects one. A static route whose next hop is outside the router's networks gets 400, or a Warning while one of them does not exist.
// @Tags        router
// @Accept      json
// @Produce     json
// @Param       router body api.Router true "the router"
// @Param       allocate query bool false "with true, the server allocates mac or external.ip if the body leaves it out"
// @Success     201 "the router is stored"
// @Failure     409 "a router with this name exists, another object uses its external address or an internal network, or concurrent changes kept conflicting"
// @Failure     507
// @x-added     true
// @Router      /onos/kubevirtnetworking/router [post]

// @ID      getRouter
// @Summary Get a router
// @Tags    router
// @Produce json
// @Param   key path string true "name of the router" extensions(x-example=r1)
// @Success 200 {object} api.Router "the router"
// @Failure 400,404
// @x-added true
// @x-etag  true
// @Router  /onos/kubevirtnetworking/router/{key} [get]

// @ID          updateRouter
// @Summary     Replace a router
// @Description The body is the whole router; its name must match the path. An omitted gateway is kept.
// @Tags        router
// @Accept      json
// @Produce     json
// @Param       key path string true "name of the router" extensions(x-example=r1)
// @Param       router body api.Router true "the router"
// @Param       allocate query bool false "with true, the server allocates mac or external.ip if the body leaves it out"
// @Success     200 "the router is replaced"
// @Failure     404,507
// @Failure     409 "another object uses its external address, its MAC or an internal network, it belongs to a team in Kubernetes, or concurrent changes kept conflicting"
// @x-added     true
// @x-etag      true
// @Router      /onos/kubevirtnetworking/router/{key} [put]

// @ID      deleteRouter
// @Summary Delete a router
// @Tags    router
// @Param   key path string true "name of the router" extensions(x-example=r1)
// @Success 204 "the router is deleted"
// @Failure 400,404,507
// @Failure 409 "a floating IP still uses the router, or concurrent changes kept conflicting"
// @x-added true
// @x-etag  true
// @Router  /onos/kubevirtnetworking/router/{key} [delete]

// @ID      listFloatingIPs
// @Summary List floating IPs
// @Tags    floating-ip
// @Produce json
// @Success 200 {object} object{floating-ips=[]api.FloatingIP} "the floating IPs, in no particular order"
// @Router  /onos/kubevirtnetworking/floating-ip [get]

// @ID          createFloatingIP
// @Summary     Create a floating IP
// @Description The router, network and VM need not exist yet. The floating IP forwards to the load balancer whose VIP is fixedIp, or to the VM vmName with that address. If it has no target, a Warning header says why.
// @Tags        floating-ip
// @Accept      json
// @Produce     json
// @Param       floatingIp body api.FloatingIP true "the floating IP"
// @Param       allocate query bool false "with true, the server allocates floatingIp if the body leaves it out"
// @Success     201 "the floating IP is stored"
// @Failure     409 "a floating IP with this id exists, another object uses its floatingIp or fixedIp, or concurrent changes kept conflicting"
// @Failure     507
// @x-added     true
// @Router      /onos/kubevirtnetworking/floating-ip [post]

// @ID      getFloatingIP
// @Summary Get a floating IP
// @Tags    floating-ip
// @Produce json
// @Param   key path string true "id of the floating IP" extensions(x-example=fip-1)
// @Success 200 {object} api.FloatingIP "the floating IP"
// @Failure 400,404
// @x-added true
// @x-etag  true
// @Router  /onos/kubevirtnetworking/floating-ip/{key} [get]

// @ID          updateFloatingIP
// @Summary     Replace a floating IP
// @Description The body is the whole floating IP; its id must match the path.
// @Tags        floating-ip
// @Accept      json
// @Produce     json
// @Param       key path string true "id of the floating IP" extensions(x-example=fip-1)
// @Param       floatingIp body api.FloatingIP true "the floating IP"
// @Param       allocate query bool false "with true, the server allocates floatingIp if the body leaves it out"
// @Success     200 "the floating IP is replaced"
// @Failure     404,507
// @Failure     409 "another object uses its floatingIp or fixedIp, it belongs to a team in Kubernetes, or concurrent changes kept conflicting"
// @x-added     true
// @x-etag      true
// @Router      /onos/kubevirtnetworking/floating-ip/{key} [put]

// @ID      deleteFloatingIP
// @Summary Delete a floating IP
// @Tags    floating-ip
// @Param   key path string true "id of the floating IP" extensions(x-example=fip-1)
// @Success 204 "the floating IP is deleted"
// @Failure 400,404,409,507
// @x-added true
// @x-etag  true
// @Router  /onos/kubevirtnetworking/floating-ip/{key} [delete]

// @ID      listLoadBalancers
// @Summary List load balancers
// @Tags    loadbalancer
// @Produce json
// @Success 200 {object} object{loadBalancers=[]api.LoadBalancer} "the load balancers, in no particular order"
// @Router  /onos/kubevirtnetworking/loadbalancer [get]

// @ID          createLoadBalancer
// @Summary     Create a load balancer
// @Description The network need not exist yet. A rule with a protocol that cannot be balanced is stored, and a Warning header says so.
// @Tags        loadbalancer
// @Accept      json
// @Produce     json
// @Param       loadbalancer body api.LoadBalancer true "the load balancer"
// @Param       allocate query bool false "with true, the server allocates vip if the body leaves it out"
// @Success     201 "the load balancer is stored"
// @Failure     409 "a load balancer with this name exists, another object uses its vip or a port of it, or concurrent changes kept conflicting"
// @Failure     507
// @x-added     true
// @Router      /onos/kubevirtnetworking/loadbalancer [post]

// @ID      getLoadBalancer
// @Summary Get a load balancer
// @Tags    loadbalancer
// @Produce json
// @Param   key path string true "name of the load balancer" extensions(x-example=lb1)
// @Success 200 {object} api.LoadBalancer "the load balancer"
// @Failure 400,404
// @x-added true
// @x-etag  true
// @Router  /onos/kubevirtnetworking/loadbalancer/{key} [get]

// @ID          updateLoadBalancer
// @Summary     Replace a load balancer
// @Description The body is the whole load balancer; its name must match the path.
// @Tags        loadbalancer
// @Accept      json
// @Produce     json
// @Param       key path string true "name of the load balancer" extensions(x-example=lb1)
// @Param       loadbalancer body api.LoadBalancer true "the load balancer"
// @Param       allocate query bool false "with true, the server allocates vip if the body leaves it out"
// @Success     200 "the load balancer is replaced"
// @Failure     404,507
// @Failure     409 "another object uses its vip or a port of it, it belongs to a team in Kubernetes, or concurrent changes kept conflicting"
// @x-added     true
// @x-etag      true
// @Router      /onos/kubevirtnetworking/loadbalancer/{key} [put]

// @ID      deleteLoadBalancer
// @Summary Delete a load balancer
// @Tags    loadbalancer
// @Param   key path string true "name of the load balancer" extensions(x-example=lb1)
// @Success 204 "the load balancer is deleted"
// @Failure 400,404,409,507
// @x-added true
// @x-etag  true
// @Router  /onos/kubevirtnetworking/loadbalancer/{key} [delete]

// @ID      listSecurityGroups
// @Summary List security groups
// @Tags    security-group
// @Produce json
// @Success 200 {object} object{security-groups=[]api.SecurityGroup} "the security groups, in no particular order"
// @Router  /onos/kubevirtnetworking/security-group [get]

// @ID          createSecurityGroup
// @Summary     Create a security group
// @Description Ports list their security groups. Traffic that no rule allows is dropped. Groups are stateful, so replies need no rule. A Warning header names rules that have no effect.
// @Tags        security-group
// @Accept      json
// @Produce     json
// @Param       securitygroup body api.SecurityGroup true "the security group"
// @Success     201 "the security group is stored"
// @Failure     409 "a security group with this id exists, or concurrent changes kept conflicting"
// @Failure     507
// @x-added     true
// @Router      /onos/kubevirtnetworking/security-group [post]

// @ID      getSecurityGroup
// @Summary Get a security group
// @Tags    security-group
// @Produce json
// @Param   key path string true "id of the security group" extensions(x-example=sg-1)
// @Success 200 {object} api.SecurityGroup "the security group"
// @Failure 400,404
// @x-added true
// @x-etag  true
// @Router  /onos/kubevirtnetworking/security-group/{key} [get]

// @ID          updateSecurityGroup
// @Summary     Replace a security group
// @Description The body is the whole security group; its id must match the path.
// @Tags        security-group
// @Accept      json
// @Produce     json
// @Param       key path string true "id of the security group" extensions(x-example=sg-1)
// @Param       securitygroup body api.SecurityGroup true "the security group"
// @Success     200 "the security group is replaced"
// @Failure     404,507
// @Failure     409 "it belongs to a team in Kubernetes, or concurrent changes kept conflicting"
// @x-added     true
// @x-etag      true
// @Router      /onos/kubevirtnetworking/security-group/{key} [put]

// @ID      deleteSecurityGroup
// @Summary Delete a security group
// @Tags    security-group
// @Param   key path string true "id of the security group" extensions(x-example=sg-1)
// @Success 204 "the security group is deleted"
// @Failure 400,404,409,507
// @x-added true
// @x-etag  true
// @Router  /onos/kubevirtnetworking/security-group/{key} [delete]

// @ID      listFirewallPolicies
// @Summary List firewall policies
// @Tags    firewall-policy
// @Produce json
// @Success 200 {object} object{firewall-policies=[]api.FirewallPolicy} "the firewall policies, in no particular order"
// @x-added true
// @Router  /onos/kubevirtnetworking/firewall-policy [get]

// @ID          createFirewallPolicy
// @Summary     Create a firewall policy
// @Description A policy allows or denies connections whatever the ports' groups say. Unknown and blank fields are refused. There are at most 64 policies.
// @Tags        firewall-policy
// @Accept      json
// @Produce     json
// @Param       policy body api.FirewallPolicy true "the firewall policy"
// @Success     201 "the firewall policy is stored"
// @Failure     409 "a firewall policy with this name exists, security groups are off, or concurrent changes kept conflicting"
// @Failure     507
// @x-added     true
// @Router      /onos/kubevirtnetworking/firewall-policy [post]

// @ID      getFirewallPolicy
// @Summary Get a firewall policy
// @Tags    firewall-policy
// @Produce json
// @Param   key path string true "name of the firewall policy" extensions(x-example=no-smtp)
// @Success 200 {object} api.FirewallPolicy "the firewall policy"
// @Failure 400,404
// @x-added true
// @x-etag  true
// @Router  /onos/kubevirtnetworking/firewall-policy/{key} [get]

// @ID          updateFirewallPolicy
// @Summary     Replace a firewall policy
// @Description The body is the whole firewall policy; its name must match the path. A policy from Kubernetes cannot be replaced or deleted while it selects a port.
// @Tags        firewall-policy
// @Accept      json
// @Produce     json
// @Param       key path string true "name of the firewall policy" extensions(x-example=no-smtp)
// @Param       policy body api.FirewallPolicy true "the firewall policy"
// @Success     200 "the firewall policy is replaced"
// @Failure     404,507
// @Failure     409 "it comes from Kubernetes, or concurrent changes kept conflicting"
// @x-added     true
// @x-etag      true
// @Router      /onos/kubevirtnetworking/firewall-policy/{key} [put]

// @ID      deleteFirewallPolicy
// @Summary Delete a firewall policy
// @Tags    firewall-policy
// @Param   key path string true "name of the firewall policy" extensions(x-example=no-smtp)
// @Success 204 "the firewall policy is deleted"
// @Failure 400,404,409,507
// @x-added true
// @x-etag  true
// @Router  /onos/kubevirtnetworking/firewall-policy/{key} [delete]

// @ID      listPorts
// @Summary List ports
// @Tags    port
// @Produce json
// @Success 200 {object} object{ports=[]api.Port} "the ports, in no particular order"
// @x-added true
// @Router  /onos/kubevirtnetworking/port [get]

// @ID          createPort
// @Summary     Create a port
// @Description A port is a network interface of a VM. deviceId is the integration bridge of the worker that runs the VM. A port with the ipAddress "auto" gets a free address of its network's ipPool and keeps it until it is deleted.
// @Tags        port
// @Accept      json
// @Produce     json
// @Param       port body api.Port true "the port"
// @Success     201 {object} api.Port "the port as it is stored"
// @Failure     409 "a port with this macAddress exists, another object uses its address, the ipPool has no free address, or concurrent changes kept conflicting"
// @Failure     507
// @x-added     true
// @Router      /onos/kubevirtnetworking/port [post]

// @ID      getPort
// @Summary Get a port
// @Tags    port
// @Produce json
// @Param   key path string true "macAddress of the port" extensions(x-example=02:00:00:00:00:11)
// @Success 200 {object} api.Port "the port"
// @Failure 400,404
// @x-added true
// @x-etag  true
// @Router  /onos/kubevirtnetworking/port/{key} [get]

// @ID          updatePort
// @Summary     Replace a port
// @Description The body is the whole port; its macAddress must match the path. An ipAddress that kvnet has chosen stays if it is left out.
// @Tags        port
// @Accept      json
// @Produce     json
// @Param       key path string true "macAddress of the port" extensions(x-example=02:00:00:00:00:11)
// @Param       port body api.Port true "the port"
// @Success     200 {object} api.Port "the port as it is stored now"
// @Failure     404,507
// @Failure     409 "another object uses its address, it belongs to a team in Kubernetes, or concurrent changes kept conflicting"
// @x-added     true
// @x-etag      true
// @Router      /onos/kubevirtnetworking/port/{key} [put]

// @ID      deletePort
// @Summary Delete a port
// @Tags    port
// @Param   key path string true "macAddress of the port" extensions(x-example=02:00:00:00:00:11)
// @Success 204 "the port is deleted"
// @Failure 400,404,409,507
// @x-added true
// @x-etag  true
// @Router  /onos/kubevirtnetworking/port/{key} [delete]
