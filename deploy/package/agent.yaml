# Settings of kvnet-agent.service. The keys are the flags of "kvnet agent --help".

# The addresses of all servers.
server: [127.0.0.1]

# Holds the output of "kvnet agent token NODE" until the node has enrolled.
join-token-file: @SYSCONFDIR@/kvnet/join-token

# Lets admins run "kvnet capture" for this node's VMs. It opens TCP port 8185 for the servers.
# capture: true
