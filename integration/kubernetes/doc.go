// Package kubernetes runs a kvnet server against a real kube-apiserver, with the rights of
// deploy/base. internal/kubevirt simulates KubeVirt. `make test-long` builds what it
// needs into a cache folder outside the checkout; without the flag -apiserver nothing runs.
package kubernetes
