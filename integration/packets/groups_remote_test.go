package packets

import "testing"

func TestTwoGroupsOnOneWorkerAdmitTheSameRemoteGroup(t *testing.T) {
	t.Parallel()
	w := newGroupsWorld(t, overlay()[0])
	web, db, admin := w.web, w.near, w.far
	w.rules("admin", rule("egress", "", ""))
	w.rules("db", rule("egress", "", ""), rule("ingress", "80-80", "admin"))
	w.rules("web", rule("ingress", "80-80", "admin"))
	w.join(admin, "admin")
	w.join(db, "db")
	w.join(web, "web")
	w.expect("both groups admit admin", calls{
		{admin.name, web.ip, 80}: true, {admin.name, db.ip, 80}: true,
		{admin.name, db.ip, 81}: false, {db.name, web.ip, 80}: false,
	})
}
