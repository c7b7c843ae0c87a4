package vswitch

import (
	"maps"

	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// Keys of external_ids.
const (
	// keyCluster marks what kvnet has made or adopted, with the cluster's id. In the
	// root row it says whose the host is.
	keyCluster = externalids.Cluster
	// keyAdopted marks what was there before kvnet. Its value says what the row held.
	keyAdopted = externalids.Adopted
	// keyTerm is the fence: the generation of the leader that may write.
	keyTerm = externalids.Term
	// keyFormer names the cluster that has released the host. Its earlier leaders stay
	// locked out.
	keyFormer = "kvnet-former"
	// keyConnected says that the controller was seen connected: see planner.controllers.
	keyConnected = "kvnet-connected"
)

func id(key string) setting { return setting("external_ids:" + key) }

// marker tells kvnet's rows from those of others.
type marker string // the cluster's id

// marked reports whether the row was made or adopted by this cluster.
func (m marker) marked(r *ovsdb.Record) bool {
	v, _ := r.Key("external_ids", keyCluster)
	return v == string(m)
}

// made reports whether this cluster made the row. Nothing else is ever deleted.
func (m marker) made(r *ovsdb.Record) bool {
	_, adopted := r.Key("external_ids", keyAdopted)
	return m.marked(r) && !adopted
}

// new adds the mark to the settings of a row that kvnet makes.
func (m marker) new(s settings) settings {
	out := settings{id(keyCluster): ovsdb.Of(string(m))}
	maps.Copy(out, s)
	return out
}

// claim makes a row that exists hold the settings. A row of somebody else is adopted:
// what it held is written down first.
func (m marker) claim(table string, r *ovsdb.Record, s settings) *change {
	c := &change{table: table, row: r}
	if m.made(r) {
		c.set(s)
		return c
	}
	before := former{}
	if text, ok := r.Key("external_ids", keyAdopted); ok && m.marked(r) {
		before = parseFormer(text)
	}
	all := m.new(s)
	for name, v := range before.settings() {
		if _, wanted := s[name]; !wanted {
			all[name] = v // it gets back what it held
			delete(before, name)
		}
	}
	for name := range s.differences(r) {
		if _, ok := before[name]; !ok {
			before[name] = name.of(r)
		}
	}
	all[id(keyAdopted)] = ovsdb.Of(before.String())
	c.set(all)
	return c
}

// release gives an adopted row back, as it was.
func (m marker) release(table string, r *ovsdb.Record) *change {
	c := &change{table: table, row: r}
	if !m.marked(r) {
		return c
	}
	text, _ := r.Key("external_ids", keyAdopted)
	s := parseFormer(text).settings()
	for _, key := range []string{keyCluster, keyAdopted, keyConnected} {
		s[id(key)] = ovsdb.Set{}
	}
	c.set(s)
	return c
}
