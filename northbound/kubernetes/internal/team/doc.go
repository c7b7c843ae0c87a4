// Package team translates the kinds of kvnet.io/v1alpha1, and Services of kvnet's class, to the model.
//
// Every function is pure: it reads the cluster's objects and a snapshot of the store, and returns what
// must be stored. What kvnet chose earlier is copied from the snapshot, never from an object's status.
// What is still missing is left empty, and the store allocates it.
//
// An object refers to the stored form of others wherever it can. So nothing changes while a stored object
// outlives its source, as it does when a CustomResourceDefinition is deleted.
//
// +groupName=kvnet.io
// +versionName=v1alpha1
// +kubebuilder:validation:Optional
package team

//go:generate go run sigs.k8s.io/controller-tools/cmd/controller-gen@v0.23.0 crd:ignoreUnexportedFields=true paths=. output:crd:dir=../../../../deploy/crds
//go:generate go run ./refuseblanks ../../../../deploy/crds
