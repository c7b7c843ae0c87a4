package handlers

import (
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"slices"

	"kvnet/model"
)

// RecoveryProbeTTL marks the keepalives of connection recovery. Hosts send with 64, 128 or 255, and no path has 63 hops.
const RecoveryProbeTTL = 192

// PortMark identifies a port in conntrack. It is never 0, and another one for a later port with the MAC.
func PortMark(p *model.Port) uint32 {
	h := fnv.New32a()
	h.Write(binary.BigEndian.AppendUint64(slices.Clone(p.MAC[:]), cmp.Or(uint64(p.Incarnation), uint64(p.Created))))
	return max(h.Sum32(), 1)
}
