package lan

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

// The member is told only the realm, and finds the controller through DNS.
const (
	kerberosConfig = `[libdefaults]
default_realm = CORP.INTERNAL
dns_lookup_kdc = true
`
	memberConfig = `[global]
workgroup = CORP
realm = CORP.INTERNAL
security = ads
disable netbios = yes
`
	// xattr_tdb keeps the test independent of the file system's extended attributes.
	controllerConfig = `[global]
workgroup = CORP
realm = CORP.INTERNAL
netbios name = DC1
server role = active directory domain controller
server services = s3fs rpc ldap cldap kdc winbindd dns
dns forwarder = ` + lab.InternetIP + `
tls enabled = no
vfs objects = dfs_samba4 acl_xattr xattr_tdb
[sysvol]
path = /var/lib/samba/sysvol
[netlogon]
path = /var/lib/samba/sysvol/corp.internal/scripts
[files]
path = /var/files
read only = no
`
)

func TestAGuestJoinsASambaDomain(t *testing.T) {
	harness.Long(t)
	testenv.Need(t, testenv.HostSwitch) // Samba needs POSIX ACLs, which the lab's kernel lacks
	testenv.NeedPrograms(t, "busybox", "dig", "dnsmasq", "mount")
	usr, err := filepath.Abs("../../bin/samba")
	must(t, err)
	if _, err := os.Stat(usr); err != nil {
		testenv.Missing(t, "Samba, which make samba unpacks")
	}
	n := &network{name: "corp", number: 20, routed: true, guestDNS: true}
	dc := n.addGuest("dc1", habits{worker: lab.Worker(1), addressing: static, ignoresMTU: true})
	pc := n.addGuest("pc1", habits{worker: lab.Worker(2), addressing: udhcpc, ignoresMTU: true})
	w := newKvnet(t, model.NetworkVXLAN, []*network{n})
	controller := w.guests[dc]
	member := w.guests[pc]
	for m, config := range map[*machine]string{controller: controllerConfig, member: memberConfig} {
		m.usr = usr
		m.mkdir(t, "etc/samba", "run/samba", "var/lib", "var/lib/samba", "var/lib/samba/private", "var/cache/samba", "var/log/samba", "var/files", "var/tmp")
		m.write(t, "etc/samba/smb.conf", config)
		m.write(t, "etc/krb5.conf", kerberosConfig)
	}
	prints := func(m *machine, script, want string) error {
		out, err := m.runConfined("sh", "-ec", script)
		if err == nil && !strings.Contains(out, want) {
			err = fmt.Errorf("%s prints %q, want %q", script, out, want)
		}
		return err
	}
	eventually := func(m *machine, script, want string) {
		t.Helper()
		harness.Eventually(t, ovs.Patience(harness.Timeout), script, func() error { return prints(m, "sleep 0.5; "+script, want) })
	}

	password := "a1-" + rand.Text()
	_, err = controller.runConfined("samba-tool", "domain", "provision", "--realm=CORP.INTERNAL", "--domain=CORP", "--server-role=dc", "--adminpass="+password)
	must(t, err)
	controller.start(t, "samba", "--foreground", "--no-process-group", "--debug-stdout", "--model=single")
	eventually(member, "dig +short _ldap._tcp.corp.internal SRV", "dc1.corp.internal")
	eventually(member, "dig +short www.example.org", siteServer.String())
	eventually(member, "smbclient -N -L dc1.corp.internal", "files")
	for query, want := range map[string]string{"corp.internal": dc.ip().String(), "corp.internal SOA": "dc1.corp.internal", "pc1.internal": pc.ip().String()} {
		if err := prints(member, "dig +short "+query, want); err != nil {
			t.Error(err)
		}
	}

	must(t, prints(member, "timeout 60 net ads join dnshostname=pc1.corp.internal -U Administrator%"+password, "Joined 'PC1'"))
	must(t, prints(member, "net ads testjoin", "Join is OK"))
	must(t, prints(member, "net ads dns register pc1.corp.internal "+pc.ip().String()+" -U Administrator%"+password+"; dig +short pc1.corp.internal", pc.ip().String()))
	must(t, prints(member, "echo "+password+" | kinit Administrator; klist", "krbtgt/CORP.INTERNAL@CORP.INTERNAL"))
	must(t, prints(member, `head -c 10M /dev/urandom >sent
		smbclient //dc1.corp.internal/files -N --use-kerberos=required --use-krb5-ccache=/tmp/krb5cc_0 -c 'put sent copy; get copy received'
		cmp sent received
		klist`, "cifs/dc1.corp.internal"))
	for _, m := range w.guests {
		must(t, prints(m, "ip link show eth0", "mtu 1500 "))
	}
}
