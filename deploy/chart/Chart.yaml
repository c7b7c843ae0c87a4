apiVersion: v2
name: kvnet
description: Networks, routers, floating IPs, load balancers and security groups for KubeVirt VMs on Open vSwitch
type: application
version: 0.11.0
# Agents authenticate with the node name in their tokens, and the chart has a ValidatingAdmissionPolicy.
kubeVersion: ">=1.31.0-0"
keywords: [kubevirt, networking, openvswitch]
