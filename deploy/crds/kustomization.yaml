# The definitions of ONOS's kinds. Leave them out if your cluster has some of its own make:
# kvnet works with those, too, and reports by events alone if they have no status.
# kvnet.io_ports.yaml shows the addresses of VMs, and kvnet.io_firewallpolicies.yaml is the administrator's firewall.
# The other files kvnet.io_* are installed by the chart, which also has the plugin and the rights that they need.
resources:
- floatingips.yaml
- kvnet.io_firewallpolicies.yaml
- kvnet.io_ports.yaml
- loadbalancers.yaml
- securitygrouprules.yaml
- securitygroups.yaml
- virtualrouters.yaml
