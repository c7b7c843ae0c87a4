package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/containernetworking/cni/pkg/types"

	"kvnet/integration/netns"
)

// CNICall is a call of kvnet's CNI plugin.
type CNICall struct {
	// Binary is the plugin.
	Binary string
	// Container is the sandbox. Its name is the container's id.
	Container *netns.NS
	IfName    string
	Args      string
	// Config overrides keys of a working configuration.
	Config map[string]any
}

// PodArgs returns CNI_ARGS as Multus writes them for a pod of the namespace default: each key twice.
func PodArgs(name, uid string) string {
	pod := fmt.Sprintf("K8S_POD_NAMESPACE=default;K8S_POD_NAME=%s;K8S_POD_UID=%s", name, uid)
	return "IgnoreUnknown=true;" + pod + ";IgnoreUnknown=1;" + pod
}

// CNI runs a command of the plugin on the node, and returns its output. If the plugin reports an error,
// that is a *types.Error.
func (n *Node) CNI(ctx context.Context, command string, c CNICall) ([]byte, error) {
	config := map[string]any{"cniVersion": "1.1.0", "name": "lab", "type": "kvnet", "ovsdb": "unix:" + filepath.Join(n.Dir, "db.sock")}
	maps.Copy(config, c.Config)
	text, err := json.Marshal(config)
	if err != nil {
		return nil, err
	}
	cmd := n.NS.Command(ctx, c.Binary)
	cmd.Stdin, cmd.Stderr = strings.NewReader(string(text)), os.Stderr
	cmd.Env = append(os.Environ(), "CNI_COMMAND="+command, "CNI_PATH="+filepath.Dir(c.Binary), "CNI_IFNAME="+c.IfName, "CNI_ARGS="+c.Args)
	if c.Container != nil {
		cmd.Env = append(cmd.Env, "CNI_CONTAINERID="+c.Container.Name, "CNI_NETNS=/run/netns/"+c.Container.Name)
	}
	out, err := cmd.Output()
	if failure := new(types.Error); err != nil && json.Unmarshal(out, failure) == nil {
		err = failure
	}
	if err != nil {
		return nil, fmt.Errorf("CNI %s of %s on %s: %w", command, c.IfName, n.Name, err)
	}
	return out, nil
}
