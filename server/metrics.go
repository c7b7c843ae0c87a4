package server

import (
	"iter"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/model"
	"kvnet/southbound/reconcile"
)

var (
	revisionDesc = prometheus.NewDesc("kvnet_store_revision", "Store revision that this server has applied.", nil, nil)
	usedDesc     = prometheus.NewDesc("kvnet_store_used_bytes", "Bytes in use in the file of the embedded store.", nil, nil)
	quotaDesc    = prometheus.NewDesc("kvnet_store_quota_bytes", "Quota of the embedded store in bytes; writes above it are refused.", nil, nil)
	freeDesc     = prometheus.NewDesc("kvnet_store_disk_free_bytes", "Free bytes on the disk of the embedded store.", nil, nil)
	watchesDesc  = prometheus.NewDesc("kvnet_store_watches_lost_total", "Times that the store watch was lost.", nil, nil)
	badDesc      = prometheus.NewDesc("kvnet_store_unreadable_values", "Stored values that this server can't read.", nil, nil)
	leadingDesc  = prometheus.NewDesc("kvnet_leading", "1 if this server is the leader.", nil, nil)
	lagDesc      = prometheus.NewDesc("kvnet_watch_lag_revisions", "Store revisions that this server was behind at the last measurement.", nil, nil)
	delayDesc    = prometheus.NewDesc("kvnet_watch_lag_seconds", "Time that this server took to catch up with the store at the last measurement.", nil, nil)
	switchesDesc = prometheus.NewDesc("kvnet_switches_connected", "Connected switches, by this server's OpenFlow role.", []string{"role"}, nil)
	tlsDesc      = prometheus.NewDesc("kvnet_openflow_tls_failures_total", "OpenFlow TLS connections that ended before the switch presented a valid certificate.", nil, nil)
	storedDesc   = prometheus.NewDesc("kvnet_cluster_term", "Newest term that this server has read from the store.", nil, nil)
	quorumDesc   = prometheus.NewDesc("kvnet_store_quorum", "1 if the embedded store has a quorum, as far as this server knows.", nil, nil)
	storeLeads   = prometheus.NewDesc("kvnet_store_leads", "1 if this server is the Raft leader of the embedded store.", nil, nil)
	votersDesc   = prometheus.NewDesc("kvnet_store_voters", "Voting members of the embedded store.", nil, nil)
	membersDesc  = prometheus.NewDesc("kvnet_members", "Load balancer members with a health check, by state.", []string{"state"}, nil)
	nodesDesc    = prometheus.NewDesc("kvnet_nodes", "Workers and gateways, by state.", []string{"type", "state"}, nil)
	termDesc     = prometheus.NewDesc("kvnet_term", "Leadership term of this server.", nil, nil)
)

// collector publishes the gauges of the store and of the engine that leads now.
type collector struct{ s *server }

// Describe implements prometheus.Collector.
func (c collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{revisionDesc, usedDesc, quotaDesc, freeDesc, watchesDesc, badDesc, leadingDesc, termDesc, storedDesc, quorumDesc, storeLeads, votersDesc, lagDesc, delayDesc, switchesDesc, tlsDesc, membersDesc, nodesDesc, problemsDesc, freeAddressesDesc, encryptionStepDesc, encryptionPendingDesc} {
		ch <- d
	}
	(*reconcile.Engine)(nil).Describe(ch)
}

// Collect implements prometheus.Collector.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64) { ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v) }
	opened := c.s.node.Store()
	if opened == nil {
		return
	}
	st := opened.Stats()
	gauge(revisionDesc, float64(st.Revision))
	gauge(badDesc, float64(st.Unreadable))
	ch <- prometheus.MustNewConstMetric(watchesDesc, prometheus.CounterValue, float64(st.WatchesLost))
	lag, delay := c.s.node.Lag(st.Revision)
	gauge(lagDesc, float64(lag))
	gauge(delayDesc, delay.Seconds())
	c.switches(ch)
	c.members(ch)
	ch <- prometheus.MustNewConstMetric(tlsDesc, prometheus.CounterValue, float64(c.s.of.TLSFailures()))
	if st.Quota > 0 {
		gauge(usedDesc, float64(st.Used))
		gauge(quotaDesc, float64(st.Quota))
		gauge(freeDesc, float64(st.Free))
	}
	term, _ := opened.Leader()
	gauge(storedDesc, float64(term.Term))
	if h, ok := opened.Health(); ok {
		gauge(quorumDesc, boolValue(h.Quorum))
		gauge(storeLeads, boolValue(h.Leads))
		gauge(votersDesc, float64(h.Voters))
	}
	l := c.s.leading.Load()
	gauge(leadingDesc, boolValue(l != nil))
	if l == nil {
		return
	}
	gauge(termDesc, float64(l.term.Term))
	c.nodes(ch)
	c.encryption(ch)
	c.s.problems.collect(diagnoser(c), ch)
	l.engine.Collect(ch)
}

// boolValue returns 1 for true and 0 for false.
func boolValue(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

// switches counts the connected switches by role.
func (c collector) switches(ch chan<- prometheus.Metric) {
	roles := map[model.Role]int{model.RoleMaster: 0, model.RoleSlave: 0, model.RoleEqual: 0}
	for sw := range c.s.db.Snapshot().Switches() {
		if sw.Connected {
			roles[sw.Role]++
		}
	}
	for role, n := range roles {
		ch <- prometheus.MustNewConstMetric(switchesDesc, prometheus.GaugeValue, float64(n), string(role))
	}
}

// nodes counts workers and gateways by state. A combined node counts as both.
func (c collector) nodes(ch chan<- prometheus.Metric) {
	db := c.s.db.Snapshot()
	for role, nodes := range map[model.NodeType]iter.Seq[*model.Node]{model.NodeWorker: db.Workers(), model.NodeGateway: db.Gateways()} {
		states := map[model.NodeState]int{model.NodeInit: 0, model.NodeDeviceCreated: 0, model.NodeComplete: 0, model.NodeIncomplete: 0}
		for n := range nodes {
			states[db.NodeState(n.Hostname)]++
		}
		for state, n := range states {
			ch <- prometheus.MustNewConstMetric(nodesDesc, prometheus.GaugeValue, float64(n), string(role), string(state))
		}
	}
}

// members counts members of balancers by their state.
func (c collector) members(ch chan<- prometheus.Metric) {
	states := map[model.MemberState]int{model.MemberUp: 0, model.MemberDown: 0, model.MemberUnknown: 0}
	for st := range c.s.db.Snapshot().LoadBalancerStatuses() {
		for _, h := range st.Health {
			states[h.State]++
		}
	}
	for state, n := range states {
		ch <- prometheus.MustNewConstMetric(membersDesc, prometheus.GaugeValue, float64(n), string(state))
	}
}
