package reg

// Registers of a plain network, on br-int and br-tun. flow.LearnMAC reads and writes them.
const (
	MACLow       Register = 1 // the last four bytes of the MAC that is looked up
	MACHigh      Register = 2 // its first two bytes, and above them the frame's outer VLAN id
	Location     Register = 3 // where the switch has learned that MAC
	FromLocation Register = 6 // where the frame has come from
)

// More registers on the bridges of VMs.
const (
	DNS        Register = 2 // until the forward stage: who holds the lease for local names
	agent      Register = 2 // in flow.TableMetered, on gateways too
	dnsMetered Register = 6
	Zone       Register = 6 // after that: the conntrack zone of the network of the evaluated port
	migrated   Register = 7 // the result of flow.TableRunning; on br-tun too
)

// No earlier use of the register sets this bit.
const notMigratedBit = 1 << 31

// More values with a name.
var (
	Unicast    = multicast.Is(0)
	UnicastBit = multicast.Bits(0, 1)

	// Ingress has security groups evaluate the receiver.
	Ingress = direction.Is(2)
	// DeniedEgress tells flow.TableDrops that a firewall policy of the sender has dropped the packet.
	DeniedEgress = direction.Is(8)

	// AgentLease says that the node's agent holds its lease. It differs from the values of DNS, which has the same register.
	AgentLease = agent.Is(8)
	// DNSMetered says that a query has passed its port's meter.
	DNSMetered = dnsMetered.Is(1)

	// NotMigrated is left by a lookup in flow.TableRunning that has found nothing.
	NotMigrated = migrated.Is(notMigratedBit)
	// MaybeMigrated matches until then.
	MaybeMigrated = migrated.Bits(0, notMigratedBit)
)
