package main

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"kvnet/integration/lab"
	"kvnet/integration/server"
)

// files are in the working directory of the demo's commands.
//
//go:embed files
var files embed.FS

// build creates the machines and the working directory, and starts the server.
func (d *demo) build(ctx context.Context, binary string) (err error) {
	if binary, err = filepath.Abs(binary); err != nil {
		return fmt.Errorf("find the binary: %w", err)
	}
	if d.lab, err = lab.NewBare(ctx, lab.BareConfig{Workers: 2, Combined: 2}); err != nil {
		return err
	}
	d.admin, d.ext = shell{d, "", d.lab.ServerNS}, shell{d, lab.External, d.lab.Host(lab.External).NS}
	manifests, err := fs.Sub(files, "files")
	if err != nil {
		return err
	}
	bin := filepath.Join(d.lab.Dir, "bin")
	if err := errors.Join(os.CopyFS(d.lab.Dir, manifests), os.Mkdir(bin, 0o755), os.Symlink(binary, filepath.Join(bin, "kvnet"))); err != nil {
		return fmt.Errorf("prepare the working directory: %w", err)
	}
	if d.server, err = server.New(server.Config{
		Binary: binary, Dir: filepath.Join(d.lab.Dir, "server"), Name: "demo", AuditInterval: 2 * time.Second,
		ManageBridges: true, SecurityGroups: server.Default, Args: []string{"--datapath-type=netdev"}, NS: d.lab.ServerNS, Host: "127.0.0.1",
	}); err != nil {
		return err
	}
	d.server.OpenFlow = "0.0.0.0:6653" // the nodes reach it over the management network
	return errors.Join(d.server.Start(ctx), d.serveHTTP(d.ext))
}

func (d *demo) node(name string) shell { return shell{d, name, d.lab.Node(name).NS} }

// newVM creates a VM without an interface.
func (d *demo) newVM(ctx context.Context, name string) shell {
	vm := shell{demo: d, name: name}
	d.do(func() (err error) {
		if vm.ns, err = d.lab.AddNamespace(ctx, name); err != nil {
			return err
		}
		return errors.Join(d.linkNamespace(vm), d.serveHTTP(vm))
	})
	return vm
}

// linkNamespace makes the link netns/NAME to a machine's namespace, whose own name is long.
func (d *demo) linkNamespace(s shell) error {
	links := filepath.Join(d.lab.Dir, "netns")
	return errors.Join(os.MkdirAll(links, 0o755), os.Symlink("/run/netns/"+s.ns.Name, filepath.Join(links, s.name)))
}

// serveHTTP starts a web server that says who it is and whom it sees. It also listens on port 22, so that only
// the security group can keep a client out.
func (d *demo) serveHTTP(s shell) error {
	web := &http.Server{ReadHeaderTimeout: patience, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		client, _, _ := net.SplitHostPort(r.RemoteAddr)
		_, _ = fmt.Fprintf(w, "Hello from %s to %s\n", s.name, client)
	})}
	d.lab.OnClose(web.Close)
	return s.ns.Do(func() error {
		for _, port := range []string{":80", ":22"} {
			listener, err := net.Listen("tcp4", port)
			if err != nil {
				return fmt.Errorf("serve HTTP in %s: %w", s.name, err)
			}
			go func() { _ = web.Serve(listener) }()
		}
		return nil
	})
}

// close stops and removes what there is.
func (d *demo) close() (err error) {
	if d.server != nil {
		err = errors.Join(d.server.Stop(), d.server.CheckLog())
	}
	if d.lab != nil {
		err = errors.Join(err, d.lab.Close())
	}
	return err
}
