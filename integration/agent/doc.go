// Package agent tests `kvnet agent` with real servers and real Open vSwitch in namespaces.
package agent
