// Package diagnosis finds the problems of stored objects for REST, Kubernetes statuses, check and the status page.
// It includes those of package lint, which a client finds without a server.
package diagnosis
