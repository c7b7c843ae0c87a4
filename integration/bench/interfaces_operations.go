package bench

import (
	"context"
	"maps"
	"net/url"
	"slices"

	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
)

// The objects that operations are about. Every size of the site has them.
var (
	subject         = usualTenant(1)
	subjectGuest    = subject.usualGuest(0)
	subjectVM       = subject.qualified(subjectGuest.vmName())
	subjectNetwork  = subject.networkID(0)
	subjectBalancer = subject.name() + "-0"
	subjectWorker   = worker(1)
	subjectGateway  = lab.GatewayName(1)
	// otherGuest is in another network of the tenant, on another worker.
	otherGuest = subject.usualGuest(networksPerTenant + 1)
)

const (
	networking = server.NetworkingPath
	nodes      = server.NodePath
	own        = "/kvnet/v1"
)

// operations returns all. Those that disturb the whole site come last.
func operations() []operation {
	return slices.Concat(objectRoutes(), diagnosisRoutes(), otherRoutes(), pages(), commands(), writes(), maintenance())
}

// each makes an operation of each step.
func each(of scope, steps ...step) (all []operation) {
	for _, x := range steps {
		all = append(all, operation{x.name, of, []step{x}})
	}
	return all
}

// subjects returns an object of each kind that has routes of one form.
func subjects() []resource {
	return []resource{
		{kind: "router", key: subject.name()}, {kind: "loadbalancer", key: subjectBalancer},
		subject.floatingIP(0), subjectGuest.port, subject.webGroup(), sitePolicy(),
	}
}

func objectRoutes() (all []operation) {
	for _, r := range subjects() {
		all = slices.Concat(all, each(allObjects, get(networking+"/"+r.kind)), each(oneObject, get(networking+"/"+r.kind+"/{key}", r.key)))
	}
	return slices.Concat(all, each(oneObject,
		get(networking+"/network/{id}", subjectNetwork),
		get(networking+"/network/exist/{id}", subjectNetwork),
		get(networking+"/network/{id}/addresses", subjectNetwork),
		get(nodes+"/{hostname}", subjectWorker),
		get(nodes+"/state/{hostname}", subjectWorker),
		get(own+"/objects?namespace="+subject.namespace),
		get(own+"/objects?kind=port&name="+subjectVM),
		get(own+"/bindings?name="+subjectVM),
		dryRun(),
		request("POST "+own+"/transaction", map[string]any{"requests": []any{
			map[string]any{"method": "PUT", "path": server.ObjectPath("port", subjectGuest.port.key), "body": subjectGuest.port.body},
		}}),
	), each(allObjects, get(networking+"/network"), get(nodes), get(own+"/objects"), get(own+"/bindings"), get(own+"/gateways")))
}

func traceQuery() string {
	return url.Values{"from": {subjectGuest.port.key}, "to": {otherGuest.vmName()}, "tcp": {"80"}}.Encode()
}

func diagnosisRoutes() []operation {
	return slices.Concat(each(oneObject,
		get(own+"/flows?switch="+lab.BridgeDPID(subjectWorker, lab.BrInt).String()),
		get(own+"/flows?owner="+url.QueryEscape("snat/"+url.PathEscape(subject.name()))),
		get(own+"/traffic/{kind}?namespace="+subject.namespace, "port"),
		get(own+"/topology?namespace="+subject.namespace),
		get(own+"/search?namespace="+subject.namespace),
	), each(allObjects,
		get(own+"/flows"), get(own+"/switches"), get(own+"/hold-downs"), get(own+"/evpn-routes"), get(own+"/unreadable"),
		get(own+"/traffic/{kind}", "router"), get("/metrics"), get("/metrics/traffic"), get(own+"/events/latest"),
		request("POST "+own+"/internals", nil), request("POST "+own+"/profiles/{name}", nil, "goroutine"),
		request("POST "+own+"/cluster/backup", nil),
	))
}

func otherRoutes() []operation {
	const docs, mm5, apiConfig = "/onos/v1/docs", networking + "/api/mm5/v1", "/onos/kubevirtnode/api-config"
	all := each(oneObject,
		get("/"), get("/livez"), get("/readyz"), get("/ui"), get("/ui/{file}", "main.js"), get(own+"/openapi.json"),
		get(docs), get(docs+"/{file}", "page.js"), get(docs+"/apis"), get(docs+"/apis/{context}/{app}/swagger.json", "onos", "kubevirtnode"),
		get("/onos/v1/cluster"), get(own+"/members"), get(own+"/kubernetes"), get(own+"/defaults"),
		get(mm5+"/status/vr/{vrName}", subject.name()), get(mm5+"/state/mer/{nodeName}", subjectGateway),
		request("PUT "+mm5+"/state/mer/{nodeName}", nil, subjectGateway),
		// The site has neither Kubernetes nor a second server.
		get(apiConfig).mayBeRefused(), request("POST "+apiConfig, map[string]any{}).mayBeRefused(),
		request("DELETE "+apiConfig+"/{endpoint}", nil, "none").mayBeRefused(),
		request("DELETE "+own+"/cluster/members/{name}", nil, "none").mayBeRefused(),
	)
	for kind, name := range map[string]string{"fip": "fipName", "instance": "instanceName", "lb": "lbName", "network": "networkName", "vr": "vrName"} {
		list, item := mm5+"/"+kind, mm5+"/"+kind+"/{"+name+"}"
		all = append(all, operation{"every method of " + list, allObjects, []step{
			get(list), request("POST "+list, nil), request("PUT "+item, nil, "x"), request("DELETE "+item, nil, "x"),
		}})
	}
	return append(all, each(allObjects, get(nodes+"/healthz"))...)
}

func dryRun() step {
	return request("POST "+own+"/dry-run", map[string]any{"requests": []any{
		map[string]any{"method": "DELETE", "path": server.ObjectPath("port", subjectGuest.port.key)},
	}})
}

// pages are the requests with which each view of the status page opens.
func pages() []operation {
	overview := []step{get(own + "/check"), get(own + "/members"), get(own + "/gateways"), get(nodes), get(own + "/inventory")}
	all := []operation{
		{"page #/", allObjects, overview},
		{"four overviews and a dry run", allObjects, []step{atOnce(overview, overview, overview, overview, []step{dryRun()})}},
		{"page #/search", allObjects, []step{get(own + "/search?q=vm-5")}},
		{"page #/events", allObjects, []step{get(own + "/events/latest?limit=50&objects=false")}},
		{"page #/traffic", allObjects, []step{get(own+"/traffic/{kind}", "port")}},
		{"page #/trace", oneObject, []step{get(own + "/trace?" + traceQuery())}},
		{"page #/topology", allObjects, []step{ // its menu has all routers and namespaces
			get(own + "/inventory"), get(own + "/search?kind=router&limit=1000"), get(own + "/search?kind=network&limit=1"),
			get(own + "/topology?router=" + url.QueryEscape(subject.name())),
		}},
	}
	for _, r := range append(subjects(), resource{kind: "network", key: subjectNetwork}, resource{kind: "node", key: subjectWorker}) {
		page := operation{"page #/" + r.kind, oneObject, []step{get(own+"/describe/{kind}/{key}", r.kind, r.key)}}
		switch model.Kind(r.kind) {
		case model.KindFirewallPolicy:
			page.scope = allObjects // it has rules on every worker
		case model.KindPort, model.KindRouter, model.KindFloatingIP, model.KindLoadBalancer:
			page.steps = append(page.steps, get(own+"/traffic/{kind}/{key}", r.kind, r.key))
		}
		all = append(all, page)
	}
	return all
}

func commands() []operation {
	namespace := subject.namespace
	tenWrites := slices.Repeat([]step{
		put(otherGuest.port.with("vmName", "renamed")).settled(), put(otherGuest.port).settled(),
	}, 5)
	return slices.Concat(each(oneObject,
		kvnet("version"), kvnet("cluster members"), kvnet("cluster remove none").mayBeRefused(),
		kvnet("get port %s", subjectVM), kvnet("get port %s -o wide", subjectGuest.port.key),
		kvnet("get port %s -n %s", subject.vmAddress(0, 0), namespace), kvnet("get ports --network %s", subjectNetwork),
		watching(kvnet("get port %s -w", subjectVM), tenWrites...),
		kvnet("get all -n %s", namespace), kvnet("get addresses --network %s", subjectNetwork), kvnet("get events -n %s", namespace),
		kvnet("get node %s", subjectWorker), kvnet("get flows --node %s", subjectWorker),
		kvnet("describe port %s", subjectVM), kvnet("describe router %s", subject.name()), kvnet("describe node %s", subjectWorker),
		kvnet("describe networks -n %s", namespace),
		kvnet("wait networks -n %s --all", namespace), kvnet("wait -f %s --timeout 5m", tenantFile),
		kvnet("top ports -n %s --interval 1s", namespace), kvnet("top router %s --interval 1s", subject.name()),
		kvnet("trace --from %s --to 203.0.113.5 --tcp 443", subjectVM),
		kvnet("edit network %s", subjectNetwork), kvnet("edit port %s", subjectVM),
		kvnet("apply -f %s", tenantFile), kvnet("apply --prune -n %s -f %s", namespace, tenantFile), kvnet("diff -f %s", tenantFile),
		kvnet("delete port %s --dry-run", subjectVM), kvnet("delete -f %s --dry-run", tenantFile),
	), each(allObjects,
		kvnet("get ports -o wide"), kvnet("get all -o json"), kvnet("get addresses"), kvnet("get switches"), kvnet("get flows"),
		kvnet("describe routers"), kvnet("top --interval 1s"), kvnet("check --passive").mayBeRefused(),
		kvnet("apply -f %s", siteFile), deleteATenth(), importFromItself(),
		kvnet("support-bundle %s", outputFile), kvnet("cluster backup %s", outputFile),
	))
}

// ofSite is for a command whose arguments depend on the site.
func ofSite(shown step, more func(*userSite) []string) step {
	shown.run = func(ctx context.Context, s *userSite) error {
		return s.runCommand(s.command(ctx, slices.Concat(shown.args[:len(shown.args)-1], more(s))))
	}
	return shown
}

func deleteATenth() step {
	return ofSite(kvnet("delete port --dry-run A-TENTH-OF-ALL"), func(s *userSite) []string {
		const each = usualTenantPorts / 10
		return listOf(s.copies*usualTenants*each, func(i int) string {
			return usualTenant(i / each).usualGuest(i % each).vmName()
		})
	})
}

// importFromItself reads ONOS's routes of the same server.
func importFromItself() step {
	return ofSite(kvnet("import --from ITSELF"), func(s *userSite) []string { return []string{"http://" + s.leader.REST} })
}

// with returns a copy that has another value in a field.
func (r resource) with(field string, value any) resource {
	r.body = maps.Clone(r.body)
	r.body[field] = value
	return r
}

func (r resource) itemRoute() string {
	if r.kind == "network" {
		return networking + "/network/{id}"
	}
	return networking + "/" + r.kind + "/{key}"
}

func put(r resource) step { return request("PUT "+r.itemRoute(), r.body, r.key) }

func lifeCycle(r resource) []step {
	return []step{request("POST "+networking+"/"+r.kind, r.body).settled(), put(r), request("DELETE "+r.itemRoute(), nil, r.key).settled()}
}

func writes() (all []operation) {
	newTenant := usualTenant(2000)
	newTenant.networks, newTenant.balancers = 1, 0
	newNetwork := newTenant.resources()[0]
	withOneMore := subject
	withOneMore.balancers++
	newObjects := withOneMore.resources()
	port := subject.usualGuest(usualTenantPorts).port
	for _, r := range []resource{
		port, newNetwork, newTenant.router().with("internal", []string{}), newTenant.webGroup(), newObjects[len(newObjects)-1],
		subject.floatingIP(floatingIPsOfTenant), denyPolicy("one-port", 1).with("ports", []string{subjectGuest.port.key}),
	} {
		all = append(all, operation{"create, replace and delete a " + r.kind, oneObject, lifeCycle(r)})
	}
	group := subject.webGroup()
	return append(all,
		operation{"a port's events", oneObject, []step{streaming(lifeCycle(port)...)}},
		operation{"remove a rule of a group, and add it", oneObject, []step{
			put(group.with("rules", group.body["rules"].([]any)[1:])).settled(), put(group).settled(),
		}},
		operation{"add a prefix to the policy, and remove it", allObjects, []step{
			put(denyPolicy(sitePolicy().key, 11)).settled(), put(sitePolicy()).settled(),
		}},
	)
}

func maintenance() []operation {
	const name = "new-worker"
	node := map[string]any{"nodes": []any{map[string]any{
		"hostname": name, "type": model.NodeWorker, "managementIp": hostAddress(5000), "dataIp": hostAddress(5000),
		"integrationBridge": lab.BridgeDPID(name, lab.BrInt).String(), "tunnelBridge": lab.BridgeDPID(name, lab.BrTun).String(),
	}}}
	bothMethods := func(of scope, path string, values ...string) operation {
		return operation{"GET and POST " + path, of, []step{get(path, values...).settled(), request("POST "+path, nil, values...).settled()}}
	}
	gateway := own + "/gateways/{hostname}"
	return slices.Concat(
		each(oneObject,
			request("POST "+own+"/trace?"+traceQuery(), nil),
			request("POST "+own+"/capture?seconds=1&vm="+subjectGuest.port.key, nil).mayBeRefused(),
			kvnet("capture %s --duration 1s -w %s", subjectVM, outputFile).mayBeRefused(),
		),
		each(allObjects, request("POST "+own+"/check", nil), kvnet("adopt"), request("POST "+own+"/adopt", map[string]any{"dryRun": true})),
		[]operation{
			bothMethods(oneObject, nodes+"/init/{hostname}", subjectWorker),
			bothMethods(allObjects, nodes+"/init/incomplete"),
			{"add, replace and delete a node", allObjects, []step{ // every node learns of it
				request("POST "+nodes, node).settled(), request("PUT "+nodes, node), request("DELETE "+nodes+"/{hostname}", nil, name).settled(),
			}},
			{"drain and undrain a gateway", allObjects, []step{
				request("POST "+gateway+"/drain", nil, subjectGateway).settled(), request("POST "+gateway+"/undrain", nil, subjectGateway).settled(),
			}},
			{"kvnet gateway drain and undrain", allObjects, []step{
				kvnet("gateway drain %s", lab.GatewayName(2)).settled(), kvnet("gateway undrain %s", lab.GatewayName(2)).settled(),
			}},
			bothMethods(allObjects, nodes+"/sync/rules"),
			bothMethods(allObjects, nodes+"/init/all"),
		},
		each(allObjects, withTakeover(request("POST "+own+"/cluster/raise-epoch", nil)), withTakeover(kvnet("cluster raise-epoch"))),
	)
}

// withTakeover includes the leader's next term, which begins with reading all switches.
func withTakeover(x step) step {
	run := x.run
	x.run = func(ctx context.Context, s *userSite) error {
		if err := run(ctx, s); err != nil {
			return err
		}
		if err := pause(ctx, settleTime); err != nil {
			return err
		}
		_, err := s.settle(ctx, 0, settleTime)
		return err
	}
	return x.settled()
}
