package store

import (
	"bytes"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"kvnet/internal/test/testsample"
	"kvnet/model"
)

func TestAStoredTermOpensWhole(t *testing.T) {
	t.Parallel()
	sample := bytes.TrimSpace(testsample.Read(t, "testdata/format-24-term.json"))
	want := Term{Name: "a", Instance: "5f1c", Epoch: 1799408475, Term: 7, OldestRulesVersion: 24}
	if got, _, err := termOf([]*mvccpb.KeyValue{{Value: sample}}); err != nil || got != want {
		t.Errorf("it opens as %+v: %v", got, err)
	}
	if value, err := encodeValue(want); err != nil || !bytes.Equal(value, sample) {
		t.Errorf("it is stored as %s: %v", value, err)
	}
}

func TestATermIsUnreadableBeforeTheLastRelease(t *testing.T) {
	t.Parallel()
	c := config(t)
	c.OldestRulesVersion = OldestRulesVersion
	f := open(t, c)
	term := takeTerm(f, "a", "1")
	stored, err := f.client.Get(ctx(t), leaderKey)
	if err != nil {
		t.Fatal(err)
	}
	if got := storedVersion(t, stored.Kvs[0].Value); got != OldestRulesVersion {
		t.Errorf("the term has the version %d, want %d", got, OldestRulesVersion)
	}
	if seen, _ := f.Leader(); seen != term {
		t.Errorf("the watch has seen %+v, want %+v", seen, term)
	}
	f.at(f.PutUnder(ctx(t), term, []Write{{New: &model.SecurityGroup{ID: "g"}}}, Allocation{}))
}
