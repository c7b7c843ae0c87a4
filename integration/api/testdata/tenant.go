// This program builds a tenant through the generated client, which the test puts beside it.
// It leaves out all that the server can allocate, and prints what it reads back. Then it makes two writes that must fail.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
)

type response interface {
	StatusCode() int
	GetBody() []byte
}

func must[R response](r R, err error) R {
	if err != nil {
		log.Fatal(err)
	}
	if r.StatusCode() >= http.StatusMultipleChoices {
		log.Panicf("%d %s", r.StatusCode(), r.GetBody())
	}
	return r
}

func signIn(_ context.Context, r *http.Request) error {
	r.SetBasicAuth("onos", "rocks")
	return nil
}

func main() {
	ctx, yes := context.Background(), new(true)
	c, err := NewClientWithResponses(os.Args[1], WithRequestEditorFn(signIn))
	if err != nil {
		log.Fatal(err)
	}
	for _, n := range []KubevirtNetwork{
		{
			NetworkId: "outside", Name: "outside", Type: "FLAT", Mtu: 1500, Cidr: new("203.0.113.0/24"), GatewayIp: new("203.0.113.1"),
			DefaultRoute: yes, IpPool: &KubevirtIpPool{Start: "203.0.113.100", End: "203.0.113.199"},
		},
		{
			NetworkId: "blue/app", Name: "app", Type: "VXLAN", Mtu: 1450, Cidr: new("10.10.0.0/24"), GatewayIp: new("10.10.0.1"),
			DefaultRoute: yes, IpPool: &KubevirtIpPool{Start: "10.10.0.10", End: "10.10.0.99"},
		},
		{NetworkId: "blue/wire", Name: "wire", Type: "VXLAN", Mtu: 1450, Plain: yes},
	} {
		must(c.CreateNetworkWithResponse(ctx, &CreateNetworkParams{Allocate: yes}, n))
	}
	must(c.CreateRouterWithResponse(ctx, &CreateRouterParams{Allocate: yes}, KubevirtRouter{
		Name: "edge", Internal: &[]string{"blue/app"}, External: &[]KubevirtRouterExternal{{Network: "outside"}}, EnableSnat: yes,
	}))
	port := must(c.CreatePortWithResponse(ctx, KubevirtPort{
		VmName: "web", NetworkId: "blue/app", MacAddress: "02:00:00:00:00:11", IpAddress: new("auto"),
	})).JSON201
	must(c.CreateLoadBalancerWithResponse(ctx, &CreateLoadBalancerParams{Allocate: yes}, KubevirtLoadBalancer{
		Name: "web", NetworkId: "blue/app", Members: &[]string{*port.IpAddress},
	}))
	must(c.CreateFloatingIPWithResponse(ctx, &CreateFloatingIPParams{Allocate: yes}, KubevirtFloatingIp{
		Id: "web", RouterName: "edge", NetworkName: "outside", VmName: new("web"), FixedIp: port.IpAddress,
	}))

	router := must(c.ListRoutersWithResponse(ctx, nil)).JSON200.Routers[0]
	fmt.Println("segment", *must(c.GetNetworkWithResponse(ctx, "blue/app", nil)).JSON200.SegmentId)
	fmt.Println("mac", *router.Mac)
	fmt.Println("external", *(*router.External)[0].Ip)
	fmt.Println("port", *port.IpAddress)
	fmt.Println("vip", *must(c.GetLoadBalancerWithResponse(ctx, "web", nil)).JSON200.Vip)
	fmt.Println("floating", *must(c.GetFloatingIPWithResponse(ctx, "web", nil)).JSON200.FloatingIp)

	taken, err := c.CreateLoadBalancerWithResponse(ctx, nil, KubevirtLoadBalancer{Name: "other", NetworkId: "blue/app", Vip: port.IpAddress})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("taken", taken.JSON409.Code)

	read := must(c.GetRouterWithResponse(ctx, "edge", nil))
	etag := new(read.HTTPResponse.Header.Get("ETag"))
	read.JSON200.Description = new("edited")
	must(c.UpdateRouterWithResponse(ctx, "edge", &UpdateRouterParams{IfMatch: etag}, *read.JSON200))
	outdated, err := c.UpdateRouterWithResponse(ctx, "edge", &UpdateRouterParams{IfMatch: etag}, router)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("outdated", outdated.JSON412.Code)
}
