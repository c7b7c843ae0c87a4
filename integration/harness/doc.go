// Package harness builds labs for Go tests, and clears them away when a test ends. StartBare gives hosts whose bridges
// kvnet creates, and StartFlat gives finished bridges behind a recording relay. Both have the steps of Site. Package
// integration/internal/testbed does the building, and has the bodies of networks, ports, routers and security groups.
package harness
