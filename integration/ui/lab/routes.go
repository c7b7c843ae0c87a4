package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

// vm is the body of POST /lab/NODE/vms.
type vm struct {
	Interface, MAC, Gateway string
	Address                 netip.Prefix
	// Listen is a TCP port on which the VM accepts connections; 0: none.
	Listen uint16
}

// connection is the body of POST /lab/connect, which fails if the VM gets no response within a second.
type connection struct {
	From string
	To   netip.AddrPort
}

// routes serves the first server at the root, each server below /servers/NAME/, and the actions
// on the lab below /lab/.
func routes(hosts *lab.Bare, servers []*server.Server) http.Handler {
	mux := http.NewServeMux()
	var oneAction sync.Mutex
	action := func(path string, do func(context.Context, *http.Request) error) {
		mux.HandleFunc("POST /lab/"+path, func(w http.ResponseWriter, r *http.Request) {
			oneAction.Lock()
			defer oneAction.Unlock()
			if err := do(context.WithoutCancel(r.Context()), r); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		})
	}

	mux.Handle("/", servers[0].Proxy())
	for _, s := range servers {
		mux.Handle("/servers/"+s.Name+"/", http.StripPrefix("/servers/"+s.Name, s.Proxy()))
		action(s.Name+"/kill", func(context.Context, *http.Request) error { return s.Kill() })
		action(s.Name+"/start", func(ctx context.Context, _ *http.Request) error { return s.Start(ctx) })
	}
	action("register-nodes", func(ctx context.Context, _ *http.Request) error {
		return servers[0].Write(ctx, http.MethodPost, server.NodePath, hosts.NodeBody())
	})
	action("connect", func(ctx context.Context, r *http.Request) error {
		var c connection
		if err := json.NewDecoder(r.Body).Decode(&c); err != nil {
			return fmt.Errorf("read the connection: %w", err)
		}
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, err := probe.AskTCP(ctx, hosts.Host(c.From).NS, 0, c.To)
		return err
	})
	for _, name := range hosts.Gateways {
		action(name+"/kill", func(context.Context, *http.Request) error { return hosts.Node(name).KillSwitch() })
		action(name+"/start", func(ctx context.Context, _ *http.Request) error { return hosts.Node(name).StartSwitch(ctx) })
	}
	action("vms/{name}/link-down", func(ctx context.Context, r *http.Request) error {
		return hosts.Host(r.PathValue("name")).IP(ctx, "link", "set", "eth0", "down")
	})
	for _, name := range hosts.Workers {
		action(name+"/unplug", func(ctx context.Context, _ *http.Request) error { return hosts.Node(name).Unplug(ctx) })
		action(name+"/plug", func(ctx context.Context, _ *http.Request) error { return hosts.Node(name).Plug(ctx) })
		action(name+"/vms", func(ctx context.Context, r *http.Request) error {
			var v vm
			if err := json.NewDecoder(r.Body).Decode(&v); err != nil {
				return fmt.Errorf("read the VM: %w", err)
			}
			return startVM(ctx, hosts, hosts.Node(name), v)
		})
	}
	return mux
}

func startVM(ctx context.Context, hosts *lab.Bare, worker *lab.Node, v vm) error {
	h, err := hosts.AddHost(ctx, worker, lab.BrInt, lab.HostConfig{
		Name: v.Interface, InterfaceID: v.Interface, MAC: v.MAC, Address: v.Address.String(), Gateway: v.Gateway,
	})
	if err != nil || v.Listen == 0 {
		return err
	}
	service, err := probe.ServeTCP(h.NS, netip.AddrPortFrom(v.Address.Addr(), v.Listen))
	if err == nil {
		hosts.OnClose(service.Close)
	}
	return err
}
