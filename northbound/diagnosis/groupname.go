package diagnosis

import (
	"strings"

	"kvnet/model"
	"kvnet/model/state"
)

// GroupName is how a security group is shown: "ssh-admins (sg-77)", or only its id if that has its name.
func GroupName(g *model.SecurityGroup) string {
	if g.Name == "" || g.Name == g.ID || strings.HasSuffix(g.ID, "/"+g.Name) {
		return g.ID
	}
	return g.Name + " (" + g.ID + ")"
}

// GroupNames is GroupName for ids, whose groups may be missing.
func GroupNames(db state.View, ids ...string) []string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = id
		if g := db.SecurityGroup(id); g != nil {
			names[i] = GroupName(g)
		}
	}
	return names
}
