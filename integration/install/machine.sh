# Sourced first by each test's script, in new network, mount and PID namespaces. $SCRATCH is an empty directory.

mount -t tmpfs none "$SCRATCH"
for dir in usr etc var; do
	mkdir -p "$SCRATCH/$dir"/{upper,work}
	mount -t overlay overlay -o "lowerdir=/$dir,upperdir=$SCRATCH/$dir/upper,workdir=$SCRATCH/$dir/work" "/$dir"
done
mount -t tmpfs none /run # hides the machine's systemd from the package's scripts
rm -rf /usr/{,local/}bin/kvnet{,-cni} /etc/kvnet /var/lib/kvnet /var/lib/openvswitch
mkdir "$SCRATCH/home"
cd "$SCRATCH/home"
trap 'tail -n 20 "$SCRATCH"/*.log 2>/dev/null || true' EXIT

# Open vSwitch offers the kernel's datapath here, whether or not the kernel has it.
mkdir -p /run/openvswitch /var/lib/openvswitch
ovsdb-tool create /var/lib/openvswitch/conf.db
ovsdb-server /var/lib/openvswitch/conf.db --detach --pidfile -vsyslog:off --log-file="$SCRATCH/ovsdb.log" \
	--remote=punix:/run/openvswitch/db.sock --remote=db:Open_vSwitch,Open_vSwitch,manager_options \
	--private-key=db:Open_vSwitch,SSL,private_key --certificate=db:Open_vSwitch,SSL,certificate --bootstrap-ca-cert=db:Open_vSwitch,SSL,ca_cert
ovs-vsctl --no-wait init
ovs-vswitchd --detach --pidfile -vsyslog:off --log-file="$SCRATCH/vswitchd.log"

# A person would repeat a command that comes too early.
again() {
	for _ in $(seq 120); do
		"$@" && return
		sleep 0.5
	done
	false
}
kvnet() { again command kvnet "$@"; }
ip() { again command ip "$@"; }

# absent fails if a path exists.
absent() { for path; do [ ! -e "$path" ] || return; done; }

# Stands in for "systemctl enable --now UNIT": it runs the unit's commands with its user and capabilities.
systemctl() {
	local unit user caps
	unit=$(ls /usr/{,local/}lib/systemd/system/"$3".service 2>/dev/null || true)
	user=$(sed -n 's/^User=//p' "$unit")
	caps=$(sed -n 's/^CapabilityBoundingSet=//p' "$unit" | sed 's/CAP_/,+/g; s/ //g' | tr A-Z a-z)
	for dir in $(sed -n 's/^StateDirectory=//p' "$unit"); do install -d -o "$user" "/var/lib/$dir"; done
	eval "$(sed -n 's/^ExecStartPre=+//p' "$unit")"
	(cd / && exec setpriv --reuid "${user:-root}" --regid "${user:-root}" --clear-groups --no-new-privs --bounding-set "-all$caps" \
		$(sed -n 's/^ExecStart=//p' "$unit")) >"$SCRATCH/$3.log" 2>&1 &
}

# check_files PREFIX checks the small plugin, the units and the completion.
check_files() {
	local findings
	CNI_COMMAND=VERSION "$1/bin/kvnet-cni" | grep supportedVersions
	findings=$(systemd-analyze verify --man=no "$1"/lib/systemd/system/kvnet-{server,agent}.service 2>&1)
	if grep kvnet <<<"$findings"; then return 1; fi
	bash -c "source $1/share/bash-completion/completions/kvnet && complete -p kvnet"
}
