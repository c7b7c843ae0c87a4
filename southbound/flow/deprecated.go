package flow

// Priorities of load balancer rules in an earlier release.
//
// Deprecated: no handler emits these rules.
const (
	PriorityLBShared uint16 = 41501
	PriorityLBLeave  uint16 = 40400
)

// Tables of earlier releases.
//
// Deprecated: no handler uses these names.
const (
	TableVTapInbound   uint8 = 1 // VTAP_INBOUND_TABLE
	TableTenantInbound uint8 = 0 // TENANT_INBOUND_TABLE
	TableTenantDHCP    uint8 = 5 // TENANT_DHCP_TABLE
)

// Priorities of earlier releases.
//
// Deprecated: no handler uses these names.
const (
	PriorityMovingRARP    uint16 = 45000
	PriorityGuardUplink   uint16 = 43500
	PriorityGuardAddress  uint16 = 43400
	PriorityGuardOther    uint16 = 43300
	PriorityGuardMAC      uint16 = 43200
	PriorityGuardTag      uint16 = 43100
	PriorityDHCPOutside   uint16 = 42001
	PriorityACLCommit     uint16 = 32000 // PRIORITY_CT_RULE
	PriorityACLAllowed    uint16 = 31500
	PriorityACL           uint16 = 31000 // PRIORITY_ACL_RULE
	PriorityACLLeave      uint16 = 30500 // PRIORITY_CT_HOOK_RULE
	PriorityArrival       uint16 = 30001
	PriorityMovingArrival uint16 = 30002
	PriorityACLIngress    uint16 = 30000 // PRIORITY_ACL_INGRESS_RULE
	PriorityIPToVM        uint16 = 19001
	PriorityUnknownPass   uint16 = 2
	PriorityDrop          uint16 = 0 // DROP
)
