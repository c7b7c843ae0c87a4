package main

import (
	"fmt"

	"github.com/spf13/pflag"

	"kvnet/cmd/internal/settings"
	"kvnet/server/bgp"
)

func (c *serverFlags) bgpFlags(f *pflag.FlagSet) {
	settings.StructureVar[bgp.Settings](f, &c.bgp, "bgp",
		"announce routes by BGP; JSON or YAML of {asn, restartTime, peers: [{address, asn, network, hops, source, passwordFile}]}")
}

// checkBGP parses and validates --bgp.
func (c *serverFlags) checkBGP() error {
	if c.bgp == "" {
		return nil
	}
	written, err := settings.DecodeStructure[bgp.Settings]("the value", c.bgp)
	if err == nil {
		c.BGP, err = written.Config()
	}
	if err != nil {
		return fmt.Errorf("--bgp: %w", err)
	}
	return nil
}
