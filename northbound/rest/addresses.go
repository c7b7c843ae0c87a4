package rest

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/northbound/api"
)

// addressesJSON says who has which address of a network.
type addressesJSON struct {
	// The ports that have an address, sorted by address.
	Addresses []addressJSON `json:"addresses" validate:"required"`
	// The number of free addresses in the ipPool.
	Free uint64 `json:"free" validate:"required" example:"90"`
} // @name Addresses

// addressJSON is the address of a port.
type addressJSON struct {
	IP     string `json:"ipAddress" validate:"required" example:"192.0.2.10" format:"ip"`
	MAC    string `json:"macAddress" validate:"required" example:"02:00:00:00:00:11" format:"mac"`
	VMName string `json:"vmName" validate:"required" example:"vm1"`
} // @name Address

// networkAddresses lists the addresses of a network's ports.
//
// @ID      networkAddresses
// @Summary List a network's allocated addresses, and count the free ones
// @Tags    network
// @Produce json
// @Param   id path string true "networkId of the network" extensions(x-example=net1)
// @Success 200 {object} addressesJSON "the addresses"
// @Failure 400,404
// @x-added true
// @Router  /onos/kubevirtnetworking/network/{id}/addresses [get]
func (s *Server) networkAddresses(c *gin.Context) error {
	db, n, err := s.networkOf(c)
	if err != nil {
		return err
	}
	var ports []*model.Port
	for p := range db.PortsByNetwork(n.ID) {
		if p.IP.IsValid() {
			ports = append(ports, p)
		}
	}
	slices.SortFunc(ports, func(a, b *model.Port) int { return cmp.Or(a.IP.Compare(b.IP), cmp.Compare(a.Key(), b.Key())) })
	out := addressesJSON{Addresses: []addressJSON{}, Free: decide.AddressPoolOf(db.View, n).Free()}
	for _, p := range ports {
		shown := api.PortOf(p)
		out.Addresses = append(out.Addresses, addressJSON{*shown.IP, *shown.MAC, p.VMName})
	}
	return s.answer(c, http.StatusOK, out)
}
