package store

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
)

const serverNodesNote = "server-nodes"

// maxRetired bounds the retired members that are remembered. The oldest are forgotten.
const maxRetired = 32

// ServerNodes lists the members that have had a Kubernetes Node. It is stored, because the
// leader that has seen a Node may be the one whose machine is deleted.
type ServerNodes []ServerNode

// ServerNode is a member that has had the Node with its name.
type ServerNode struct {
	Name string `json:"name"`
	// Member is the member's ID. A later server with the same name need not have a Node.
	Member uint64 `json:"member,string"`
	// Retired says that a leader has decided to remove the member, because its Node was deleted.
	Retired bool `json:"retired,omitempty"`
	// UID is that of the Node. A Node that was deleted and has registered again has another.
	UID string `json:"uid,omitempty"`
}

// HadNode reports whether a member has had a Node.
func (s ServerNodes) HadNode(m Member) bool {
	return slices.ContainsFunc(s, func(x ServerNode) bool { return x.Member == m.ID })
}

// WasRetired reports whether the member with an ID was retired.
func (s ServerNodes) WasRetired(member uint64) bool {
	return slices.ContainsFunc(s, func(x ServerNode) bool { return x.Member == member && x.Retired })
}

// HasNode reports whether the Node with a UID is recorded for a member.
func (s ServerNodes) HasNode(m Member, uid string) bool {
	return uid != "" && slices.ContainsFunc(s, func(x ServerNode) bool { return x.Member == m.ID && x.UID == uid })
}

// Update returns the list for the present members. A retired one stays until its name returns. uidOf is empty without a Node.
func (s ServerNodes) Update(members []Member, uidOf func(name string) string) ServerNodes {
	next := slices.DeleteFunc(slices.Clone(s), func(x ServerNode) bool {
		i := slices.IndexFunc(members, func(m Member) bool { return m.Name == x.Name })
		if i < 0 {
			return !x.Retired
		}
		return members[i].ID != x.Member
	})
	for _, m := range members {
		uid := uidOf(m.Name)
		switch i := slices.IndexFunc(next, func(x ServerNode) bool { return x.Member == m.ID }); {
		case uid == "":
		case i < 0:
			next = append(next, ServerNode{Name: m.Name, Member: m.ID, UID: uid})
		default:
			next[i].UID = uid
		}
	}
	return next
}

// Retire returns the list with a member marked as retired.
func (s ServerNodes) Retire(m Member) ServerNodes {
	var present, retired ServerNodes
	for _, x := range s {
		switch {
		case x.Member == m.ID:
		case x.Retired:
			retired = append(retired, x)
		default:
			present = append(present, x)
		}
	}
	retired = append(retired, ServerNode{Name: m.Name, Member: m.ID, Retired: true})
	return append(present, retired[max(0, len(retired)-maxRetired):]...)
}

// ServerNodes reads the list from this server's copy, as Notes does.
func (s *Store) ServerNodes(ctx context.Context) (list ServerNodes, err error) {
	notes, err := s.Notes(ctx)
	if err != nil || notes[serverNodesNote] == nil {
		return nil, err
	}
	if err := json.Unmarshal(notes[serverNodesNote], &list); err != nil {
		return nil, fmt.Errorf("read note %q: %w", serverNodesNote, err)
	}
	return list, nil
}

// PutServerNodes stores the list, if t is in force.
func (s *Store) PutServerNodes(ctx context.Context, t Term, list ServerNodes) error {
	return s.PutNote(ctx, t, serverNodesNote, list)
}
