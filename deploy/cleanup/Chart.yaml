apiVersion: v2
name: kvnet-cleanup
description: Removes what kvnet made on the nodes, which stops all traffic of its VMs
type: application
version: 0.11.0
