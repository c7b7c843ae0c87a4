// Package kube authenticates agents and servers to each other through the Kubernetes API:
// servers review the agents' tokens, and agents read the servers' CA from a ConfigMap.
package kube

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/clientcmd"

	"kvnet/agentapi"
)

const (
	caKey          = "ca.crt"
	extraNodeName  = "authentication.kubernetes.io/node-name"
	extraPodName   = "authentication.kubernetes.io/pod-name"
	requestTimeout = 10 * time.Second
)

var (
	tokenReviews = schema.GroupVersionResource{Group: "authentication.k8s.io", Version: "v1", Resource: "tokenreviews"}
	configMaps   = schema.GroupVersionResource{Version: "v1", Resource: "configmaps"}
)

// ErrRejected marks a token that was reviewed and does not identify an agent.
var ErrRejected = errors.New("the service account token is rejected")

// Client is a client of the Kubernetes API.
type Client struct {
	api dynamic.Interface
	// Namespace is that of the pod, or of the kubeconfig's context.
	Namespace string
}

// NewClient uses a kubeconfig file or, if the name is empty, the pod's service account.
func NewClient(kubeconfig string) (*Client, error) {
	loader := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(
		&clientcmd.ClientConfigLoadingRules{ExplicitPath: kubeconfig}, &clientcmd.ConfigOverrides{})
	config, err := loader.ClientConfig()
	if clientcmd.IsEmptyConfig(err) {
		return nil, errors.New("there is neither --kubeconfig nor a pod's service account")
	}
	if err != nil {
		return nil, err
	}
	config.QPS, config.Burst, config.Timeout, config.UserAgent = 50, 100, requestTimeout, "kvnet"
	c := &Client{}
	if c.Namespace, _, err = loader.Namespace(); err != nil {
		return nil, err
	}
	if c.api, err = dynamic.NewForConfig(config); err != nil {
		return nil, err
	}
	return c, nil
}

// ServiceAccount names a service account.
type ServiceAccount struct{ Namespace, Name string }

type reviewStatus struct {
	Authenticated bool     `json:"authenticated"`
	Audiences     []string `json:"audiences"`
	User          struct {
		Username string              `json:"username"`
		Extra    map[string][]string `json:"extra"`
	} `json:"user"`
}

// NodeOfToken returns the node of the pod to which a token of the account is bound.
func (c *Client) NodeOfToken(ctx context.Context, token string, account ServiceAccount) (string, error) {
	review, err := c.api.Resource(tokenReviews).Create(ctx, &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": tokenReviews.GroupVersion().String(), "kind": "TokenReview",
		"spec": map[string]any{"token": token, "audiences": []any{agentapi.Audience}},
	}}, metav1.CreateOptions{})
	if err != nil {
		return "", fmt.Errorf("review the token: %w", err)
	}
	var result struct {
		Status reviewStatus `json:"status"`
	}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(review.Object, &result); err != nil {
		return "", fmt.Errorf("review the token: %w", err)
	}
	status, want := result.Status, "system:serviceaccount:"+account.Namespace+":"+account.Name
	nodes := status.User.Extra[extraNodeName]
	switch {
	case !status.Authenticated || !slices.Contains(status.Audiences, agentapi.Audience):
		return "", fmt.Errorf("%w: it is not valid for the audience %s", ErrRejected, agentapi.Audience)
	case status.User.Username != want:
		return "", fmt.Errorf("%w: it belongs to %s, not to %s", ErrRejected, status.User.Username, want)
	case len(status.User.Extra[extraPodName]) != 1 || len(nodes) != 1 || nodes[0] == "":
		return "", fmt.Errorf("%w: it is not bound to a pod on a node, which needs Kubernetes 1.30 or later", ErrRejected)
	}
	return nodes[0], nil
}

// ReadCA returns the certificate in a ConfigMap.
func (c *Client) ReadCA(ctx context.Context, namespace, name string) (*x509.Certificate, error) {
	object, err := c.api.Resource(configMaps).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("read ConfigMap %s/%s: %w", namespace, name, err)
	}
	text, _, _ := unstructured.NestedString(object.Object, "data", caKey)
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return nil, fmt.Errorf("no server has written %s to ConfigMap %s/%s yet", caKey, namespace, name)
	}
	ca, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s in ConfigMap %s/%s: %w", caKey, namespace, name, err)
	}
	return ca, nil
}

// PublishCA writes a certificate into an existing ConfigMap, unless it is there already.
func (c *Client) PublishCA(ctx context.Context, namespace, name string, ca *x509.Certificate) error {
	if current, err := c.ReadCA(ctx, namespace, name); err == nil && current.Equal(ca) {
		return nil
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Raw})
	patch, err := json.Marshal(map[string]map[string]string{"data": {caKey: string(text)}})
	if err == nil {
		_, err = c.api.Resource(configMaps).Namespace(namespace).Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
	}
	if err != nil {
		return fmt.Errorf("write the CA to ConfigMap %s/%s: %w", namespace, name, err)
	}
	return nil
}
