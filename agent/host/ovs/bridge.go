package ovs

import (
	"cmp"
	"context"
	"path/filepath"

	"kvnet/southbound/openflow/flowsave"
	"kvnet/southbound/ovsdb"
)

// WithBridge runs f on an OpenFlow connection to a bridge, which ends with ctx.
func WithBridge(ctx context.Context, runDir, bridge string, f func(*flowsave.Conn) error) error {
	socket := ovsdb.Remote{Method: "unix", Address: filepath.Join(runDir, bridge+".mgmt")}
	conn, err := socket.Connect(ctx, "ovs-vswitchd", ovsdb.Config{})
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	c, err := flowsave.Open(conn)
	if err == nil {
		err = f(c)
	}
	if err != nil {
		return cmp.Or(ctx.Err(), err) // says more than a closed connection
	}
	return nil
}
