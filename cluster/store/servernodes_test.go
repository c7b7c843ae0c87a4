package store

import (
	"fmt"
	"slices"
	"testing"

	"kvnet/internal/test/testsample"
)

func TestTheReleasedNoteOfServersNodesOpensWhole(t *testing.T) {
	if serverNodesNote != "server-nodes" {
		t.Errorf("the note has moved to %s", serverNodesNote)
	}
	var got ServerNodes
	if err := decodeValue(testsample.Read(t, "testdata/format-1-server-nodes.json"), &got); err != nil {
		t.Fatal(err)
	}
	if want := (ServerNodes{{"cp1", 18446744073709551557, true, ""}, {"cp2", 42, false, ""}}); !slices.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestTheNoteOfServersNodesKeepsTheirUIDs(t *testing.T) {
	var got ServerNodes
	if err := decodeValue(testsample.Read(t, "testdata/format-1-server-nodes-uid.json"), &got); err != nil {
		t.Fatal(err)
	}
	testsample.RequireAllFields(t, got[0])
	member := Member{ID: 42, Name: "cp2"}
	if !got.HasNode(member, "5f0c") {
		t.Errorf("got %v", got)
	}
	if got = got.Update([]Member{member}, func(string) string { return "later" }); got.HasNode(member, "5f0c") || !got.HasNode(member, "later") {
		t.Errorf("after the Node has registered again: %v", got)
	}
}

func TestOnlyTheMemberThatHadANodeIsRecorded(t *testing.T) {
	a, b, laterA := Member{ID: 1, Name: "a"}, Member{ID: 2, Name: "b"}, Member{ID: 3, Name: "a"}
	noNodes := func(string) string { return "" }
	list := ServerNodes{}.Update([]Member{a, b}, func(name string) string { return map[string]string{"a": "uid"}[name] }).Update([]Member{a, b}, noNodes)
	if !list.HadNode(a) || list.HadNode(b) || list.HadNode(laterA) || list.WasRetired(a.ID) {
		t.Errorf("after the deletion of a's Node: %v", list)
	}
	if removed := list.Update([]Member{b}, noNodes); len(removed) > 0 {
		t.Errorf("after a removal by hand: %v", removed)
	}
	if list = list.Retire(a).Update([]Member{b}, noNodes); !list.WasRetired(a.ID) || list.WasRetired(laterA.ID) {
		t.Errorf("after the retirement: %v", list)
	}
	if list = list.Update([]Member{laterA, b}, noNodes); len(list) > 0 {
		t.Errorf("after the name has returned without a Node: %v", list)
	}
}

func TestTheOldestRetiredMembersAreForgotten(t *testing.T) {
	stays := Member{ID: 1000, Name: "stays"}
	list := ServerNodes{{Name: stays.Name, Member: stays.ID}}
	for id := range uint64(maxRetired + 1) {
		list = list.Retire(Member{ID: id, Name: fmt.Sprint(id)})
	}
	if list.WasRetired(0) || !list.WasRetired(1) || !list.HadNode(stays) {
		t.Errorf("the list is %v", list)
	}
}
