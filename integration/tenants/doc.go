// Package tenants tests what tenants run on their networks, and that they are isolated from each
// other. It uses only REST and packets, against a server with default settings.
package tenants
