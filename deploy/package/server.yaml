# Settings of kvnet-server.service. The keys are the flags of "kvnet server --help".

# The unit may write nowhere else.
data-dir: /var/lib/kvnet

# Nodes enrol through their agents, and use OVSDB and OpenFlow over mutual TLS only.
gossip-key-file: @SYSCONFDIR@/kvnet/gossip-key
agent-listen: 0.0.0.0:8184
plaintext: false

# The account admin has the password in @SYSCONFDIR@/kvnet/admin-password. A users file replaces it.
# users-file: @SYSCONFDIR@/kvnet/users

# Encrypts the tunnels with WireGuard. The nodes must reach each other at UDP port 8186.
# encrypt-tunnels: true

# For a cluster of three, copy gossip-key and admin-password to each server before its first start, and add:
# name: a
# advertise: 192.0.2.1
# gossip-listen: 0.0.0.0:7946
# store-listen: 0.0.0.0:2380
# join: ["192.0.2.1:7946", "192.0.2.2:7946", "192.0.2.3:7946"]
# bootstrap-expect: 3
