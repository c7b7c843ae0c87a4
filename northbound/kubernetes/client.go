package kubernetes

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strings"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"kvnet/model"
)

// errNoServer says that nobody has told where Kubernetes is.
var errNoServer = errors.New("there is no --kubeconfig, no service account of a pod and no API configuration in REST")

// clientConfig says how the API server is reached: by a kubeconfig file, else as the service
// account of the pod that kvnet runs in, else by REST's API configuration, which may be nil.
func clientConfig(kubeconfig string, c *model.APIConfig) (*rest.Config, error) {
	config, err := func() (*rest.Config, error) {
		if kubeconfig != "" {
			return clientcmd.BuildConfigFromFlags("", kubeconfig)
		}
		config, err := rest.InClusterConfig()
		if !errors.Is(err, rest.ErrNotInCluster) {
			return config, err
		}
		if c == nil {
			return nil, errNoServer
		}
		return restConfig(c)
	}()
	if err != nil {
		return nil, err
	}
	config.QPS = -1 // there are a few watches, and a question before something is deleted
	config.UserAgent = "kvnet"
	return config, nil
}

// restConfig reads an API configuration as ONOS does: without HTTPS there are no credentials.
func restConfig(c *model.APIConfig) (*rest.Config, error) {
	// Endpoint is ONOS's text, which has no brackets around an IPv6 address.
	server := url.URL{Scheme: strings.ToLower(string(c.Scheme)), Host: netip.AddrPortFrom(c.IPAddress, uint16(c.Port)).String()}
	out := &rest.Config{Host: server.String()}
	if c.Scheme != model.SchemeHTTPS {
		return out, nil
	}
	out.BearerToken = string(c.Token)
	for _, x := range []struct {
		name string
		text string
		to   *[]byte
	}{
		{"caCertData", text(c.CACertData), &out.CAData},
		{"clientCertData", text(c.ClientCertData), &out.CertData},
		{"clientKeyData", string(c.ClientKeyData), &out.KeyData},
	} {
		b, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(x.text), ""))
		if err != nil {
			return nil, fmt.Errorf("%s of the API configuration is not base64", x.name)
		}
		*x.to = b
	}
	return out, nil
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
