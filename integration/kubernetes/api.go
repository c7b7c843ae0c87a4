package kubernetes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"kvnet/integration/kubernetes/internal/kubevirt"
	"kvnet/integration/netns"
)

// API is a running kube-apiserver.
type API struct {
	folder string // of the scripts
	ns     *netns.NS
	env    []string
	// down removes the server when its input is closed. So it also does for a test that is killed, and runs no cleanup.
	down      *exec.Cmd
	downInput io.Closer
}

// StartAPI runs a kube-apiserver that knows all kinds that kvnet reads. folder has the scripts of
// this package, run is a folder for its data. If ns is not nil the server is in that namespace,
// at an address there.
func StartAPI(ctx context.Context, folder, run string, ns *netns.NS, address string) (*API, error) {
	a := &API{folder: folder, ns: ns, env: append(os.Environ(), "RUN="+run, "ADDRESS="+address)}
	if err := a.removeAtExit(); err != nil {
		return nil, err
	}
	up, err := a.Sh(ctx, "./apiserver up")
	if err != nil {
		_ = a.Close() // a failed start has removed the server already
		return nil, err
	}
	env, err := a.Sh(ctx, up+"\nenv")
	if err != nil {
		return a, err
	}
	a.env = strings.Split(env, "\n")
	_, err = a.Sh(ctx, "./apiserver crds")
	return a, err
}

func (a *API) removeAtExit() (err error) {
	a.down = exec.CommandContext(context.Background(), "bash", "-c", "read -r; exec timeout 1m ./apiserver down")
	a.down.Dir, a.down.Env, a.down.SysProcAttr = a.folder, a.env, &syscall.SysProcAttr{Setsid: true}
	if a.downInput, err = a.down.StdinPipe(); err != nil {
		return err
	}
	return a.down.Start()
}

// Close ends the server and deletes its data.
func (a *API) Close() error {
	if err := errors.Join(a.downInput.Close(), a.down.Wait()); err != nil {
		return fmt.Errorf("./apiserver down: %w", err)
	}
	return nil
}

// Sh runs shell commands as the administrator and returns what they print.
func (a *API) Sh(ctx context.Context, commands string) (string, error) {
	return a.Feed(ctx, "", commands)
}

// Feed is Sh with an input.
func (a *API) Feed(ctx context.Context, input, commands string) (string, error) {
	cmd := exec.CommandContext(ctx, "bash", "-euc", commands)
	if a.ns != nil {
		cmd = a.ns.Command(ctx, "bash", "-euc", commands)
	}
	var out, errs bytes.Buffer
	cmd.Dir, cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = a.folder, a.env, strings.NewReader(input), &out, &errs
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s: %w\n%s", commands, err, &errs)
	}
	return strings.TrimSpace(out.String()), nil
}

// simulator returns a KubeVirt that writes to this server. nodes may be nil.
func (a *API) simulator(ctx context.Context, nodes kubevirt.Nodes) (*kubevirt.Simulator, error) {
	config, err := a.Sh(ctx, "kubectl config view --raw --flatten")
	if err != nil {
		return nil, err
	}
	api, err := kubevirt.Connect(config, a.ns)
	return &kubevirt.Simulator{API: api, Nodes: nodes}, err
}

// Account writes a kubeconfig file with the token of kvnet's service account, which has the rights
// of deploy/ and no others.
func (a *API) Account(ctx context.Context, file string) error {
	_, err := a.Sh(ctx, `
		kubectl apply -k ../../deploy/base
		touch `+file+`.part; chmod 600 `+file+`.part
		kubectl config view --raw --flatten >`+file+`.part
		export TOKEN=$(kubectl create token kvnet -n kvnet) KUBECONFIG=`+file+`.part
		kubectl config set-credentials kvnet --token="$TOKEN"
		kubectl config set-context --current --user=kvnet
		kubectl config unset users.admin
		mv `+file+`.part `+file)
	return err
}

// InstallTeamKinds applies the chart's definitions, roles and admission policy. It follows Account, whose
// rights it extends.
func (a *API) InstallTeamKinds(ctx context.Context) error {
	_, err := a.Sh(ctx, `set -o pipefail
		helm template kvnet ../../deploy/chart -n kvnet -f values.yaml --kube-version 1.34.0 --set existingSecret=x,crds.onosKinds=true --set 'servers.nodes={cp1}' \
			-s templates/crds.yaml -s templates/rbac.yaml -s templates/team-roles.yaml -s templates/admission-policy.yaml -s templates/allocated-policy.yaml |
			kubectl apply --server-side --force-conflicts -f -
		until kubectl get knet,kpnet,krouter,kfip,ksg,kfw; do sleep 0.2; done`)
	return err
}

// Address returns the address that a JSONPath finds in an object, such as "-n blue kfip/web-1".
func (a *API) Address(ctx context.Context, object, path string) (netip.Addr, error) {
	out, err := a.Sh(ctx, "kubectl get "+object+" -o jsonpath='{"+path+"}'")
	if err != nil {
		return netip.Addr{}, err
	}
	return netip.ParseAddr(out)
}
