package client_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"time"

	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// This program creates a network, changes its MTU, lists all networks and deletes it again.
func Example() {
	url, stop := startServer() // in your program: "http://127.0.0.1:8181"
	defer stop()

	ctx := context.Background()
	c := client.Client{URL: url, User: "onos", Password: "rocks", Timeout: 30 * time.Second}

	// The server allocates the segmentId.
	warnings, err := client.Networks.Create(ctx, c, &api.Network{
		NetworkID: new("blue"), Name: new("blue"), Type: new("VXLAN"), MTU: new(int32(1450)),
		CIDR: new("10.0.0.0/24"), GatewayIP: new("10.0.0.1"), DefaultRoute: new(true),
		IPPool: &api.IPPool{Start: new("10.0.0.10"), End: new("10.0.0.99")},
	})
	if err != nil {
		log.Panic(err)
	}
	for _, w := range warnings {
		log.Print("warning: ", w)
	}

	// An update replaces the whole object. Get returns nil if there is none.
	blue, err := client.Networks.Get(ctx, c, "blue")
	if err != nil || blue == nil {
		log.Panic("get blue: ", err)
	}
	blue.MTU = new(int32(1400))
	if _, err := client.Networks.Update(ctx, c, "blue", blue); err != nil {
		log.Panic(err)
	}

	networks, err := client.Networks.List(ctx, c)
	if err != nil {
		log.Panic(err)
	}
	for _, n := range networks {
		fmt.Println(*n.NetworkID, *n.CIDR, *n.MTU)
	}

	// An error response is a *client.Refusal.
	blue.CIDR = new("nonsense")
	_, err = client.Networks.Update(ctx, c, "blue", blue)
	fmt.Println("rejected:", client.Refused(err, http.StatusBadRequest))

	if _, err := client.Networks.Delete(ctx, c, "blue"); err != nil && !client.Gone(err) {
		log.Panic(err)
	}
	// Output:
	// blue 10.0.0.0/24 1400
	// rejected: true
}
