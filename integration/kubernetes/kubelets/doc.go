// Package kubelets tests the Helm chart under real kubelets. `make test-release` runs it; without
// the flag -kubelets or -cluster nothing runs.
//
// To repeat one subtest against a cluster that stays up:
//
//	make kubelets
//	eval "$(integration/kubernetes/cluster up)"
//	go test -v ./integration/kubernetes/kubelets -cluster "$RUN" -run TestChart/guest
//	integration/kubernetes/cluster down
package kubelets
