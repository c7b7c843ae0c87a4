package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"kvnet/cluster/store"
	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/check"
	"kvnet/northbound/diagnosis/explain"
	"kvnet/northbound/diagnosis/traffic"
	"kvnet/northbound/kubernetes"
	"kvnet/southbound/hosts"
	"kvnet/southbound/openflow"
	"kvnet/southbound/ovsdb"
	"kvnet/southbound/vswitch"
)

// diagnoser implements rest.Diagnoser.
type diagnoser struct{ s *server }

var errPlanning = errors.New("the leader is still computing the rules")

// leader returns the work of this server as the leader, once it knows all rules.
func (d diagnoser) leader() (*leading, error) {
	switch l := d.s.leading.Load(); {
	case l == nil:
		return nil, d.s.node.NotLeading()
	case !l.engine.Planned(), d.s.original() != store.OriginalGone:
		if problem := l.original.problem(); problem != nil {
			return nil, fmt.Errorf("%s; %s", problem.Found, problem.Cure)
		}
		return nil, errPlanning
	default:
		return l, nil
	}
}

func (d diagnoser) RulesOf(kind model.Kind, key string) (api.FlowsReport, error) {
	l, err := d.leader()
	if err != nil {
		return api.FlowsReport{}, err
	}
	rules, problems := l.engine.Object(all.CommonNamePart(kind, key), all.OwnersOf(kind, key))
	if kind == model.KindPort {
		return flowsReport(rules, diagnosis.Waits(problems)), nil
	}
	return flowsReport(rules, diagnosis.Causes(d.s.db.Snapshot(), problems)), nil
}

func (d diagnoser) traffic(ctx context.Context, objects []model.Object) ([]api.Traffic, error) {
	l, err := d.leader()
	if err != nil {
		return nil, err
	}
	return traffic.Read(ctx, traffic.Sources{DB: d.s.db.Snapshot(), Engine: l.engine, Session: d.s.of.Session}, objects), nil
}

func (d diagnoser) session(sw model.DPID) *openflow.Session { return d.s.of.Session(sw) }

func (d diagnoser) Trace(ctx context.Context, q api.TraceQuery) (api.Trace, error) {
	l, err := d.leader()
	if err != nil {
		return api.Trace{}, err
	}
	return explain.Trace(ctx, explain.Sources{DB: d.s.db.Snapshot(), Engine: l.engine, Inventory: d.inventory, Session: d.s.of.Session, Taps: d.s.taps,
		BGPPeerings: d.s.bgp.Peerings()}, q)
}

func (d diagnoser) Check(ctx context.Context, probe, askHosts bool) []api.Finding {
	d.s.awaitReconnects(ctx)
	return d.checkWith(ctx, func(sources check.Sources) []api.Finding {
		if probe {
			sources.Taps = d.s.taps
		}
		if askHosts || d.s.c.ManageBridges {
			sources.Inventory = d.inventory
		}
		return check.Network(ctx, sources)
	})
}

// checkWith checks the servers, and then the site if this one is ready to.
func (d diagnoser) checkWith(ctx context.Context, checkSite func(check.Sources) []api.Finding) []api.Finding {
	out := d.s.checkServers(ctx)
	unchecked := func(why error, remedy string) api.Finding {
		return api.Finding{Severity: api.SeverityProblem, Check: "cluster", Subject: "server " + d.s.c.Name,
			Found: "nodes and objects are not checked: " + why.Error(), Cure: remedy}
	}
	l := d.s.leading.Load()
	if l == nil {
		return append(out, unchecked(d.s.node.NotLeading(), "start a majority of the servers and let them reach each other: kvnet cluster members"))
	}
	if problem := l.original.problem(); problem != nil {
		return append(out, *problem) // nothing else has started
	}
	out = append(out, d.checkKubernetes(l.kubernetes.Report())...)
	if !l.engine.Planned() {
		return append(out, unchecked(errPlanning, "check again in a minute; after a restore, the leader first reads Kubernetes"))
	}
	out = append(out, l.gate.findings()...)
	sources := d.sourcesOf(l, d.s.db.Snapshot())
	sources.Strays = d.s.of.Strays()
	sources.BGPPeerings = d.s.bgp.Peerings()
	return append(out, checkSite(sources)...)
}

// sourcesOf returns what the check of the site and that of one object have in common.
func (d diagnoser) sourcesOf(l *leading, db state.Snapshot) check.Sources {
	return check.Sources{DB: db, Engine: l.engine, Session: d.s.of.Session, TunnelPorts: d.s.c.TunnelPorts,
		AwaitsVM: l.kubernetes.AwaitsVM, StoppedVM: l.kubernetes.StoppedVM, Ignores: l.kubernetes.Ignores, FieldName: l.kubernetes.FieldName}
}

// objectSources has only the state while the leader does not know all rules.
func (d diagnoser) objectSources(ctx context.Context, db state.Snapshot) check.Sources {
	l, err := d.leader()
	if err != nil {
		return check.Sources{DB: db}
	}
	sources := d.sourcesOf(l, db)
	sources.RecentInventory = func(n *model.Node) (vswitch.Inventory, bool) { return d.s.inventories.of(ctx, db, n, d.inventory) }
	return sources
}

func (d diagnoser) checkKubernetes(k kubernetes.Report) (out []api.Finding) {
	if !k.Connected && (k.Server != "" || d.s.c.Kubeconfig != "") {
		out = append(out, api.Finding{Severity: api.SeverityProblem, Check: "kubernetes", Subject: "the API server", Found: k.Reason,
			Affects: "changes to Kubernetes objects", Action: "it keeps all objects and retries",
			Cure: "check the API server with kubectl get --raw /readyz, and the servers' --kubeconfig or the api-config"})
	}
	for _, r := range k.Refused {
		remedy := cmp.Or(r.Remedy, "fix the cause; kvnet retries by itself")
		if r.Edit != "" {
			remedy = "correct the object, or what the message says it needs: " + r.Edit
		}
		out = append(out, api.Finding{Severity: api.SeverityWarning, Check: "kubernetes", Subject: r.Object, Found: r.Reason, Cure: remedy})
	}
	return out
}

func (d diagnoser) inventory(ctx context.Context, n *model.Node) (vswitch.Inventory, error) {
	remote := hosts.Remote(n.ManagementIP, d.s.c.OVSDBPort, d.s.ovsdbTLS != nil)
	inventory, err := vswitch.Inspect(ctx, remote, ovsdb.Config{TLS: d.s.ovsdbTLS, Dial: d.s.inspectionDialer(n.Hostname), CallTimeout: 3 * time.Second})
	d.s.inventories.record(n, inventory)
	return inventory, err
}
