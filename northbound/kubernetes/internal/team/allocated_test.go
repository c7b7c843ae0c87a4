package team

import (
	"encoding/json"
	"testing"

	"kvnet/internal/test/testsample"
)

// format1 has the fields with which the annotation began.
const format1 = `{"kind":"VirtualMachine","namespace":"blue","name":"vm","interfaces":{"net":{"mac":"02:00:00:00:00:01","macRequested":true,` +
	`"network":"blue/app","address":"10.10.0.5","prefix":{"network":"kvnet.io/outside","cidr6":"2001:db8:1::/64"}}},` +
	`"vip":{"network":"blue/app","address":"10.10.0.6"},"external":{"network":"kvnet.io/outside","address":"203.0.113.100"},` +
	`"mtu":1450,"hostName":true,"noDefaultDns":true,"healthCheck":true}`

// format1WithDNS has every field that v0.6.0 writes.
const format1WithDNS = `{"kind":"VirtualMachine","namespace":"blue","name":"vm","interfaces":{"net":{"mac":"02:00:00:00:00:01","macRequested":true,` +
	`"network":"blue/app","address":"10.10.0.5","prefix":{"network":"kvnet.io/outside","cidr6":"2001:db8:1::/64"}}},` +
	`"vip":{"network":"blue/app","address":"10.10.0.6"},"external":{"network":"kvnet.io/outside","address":"203.0.113.100"},` +
	`"mtu":1450,"hostName":true,"noDefaultDns":true,"healthCheck":true,"dnsDomain":true,"inheritsDns":true}`

const format1WithFloatingPool = `{"kind":"VirtualMachine","namespace":"blue","name":"vm",` +
	`"external":{"network":"kvnet.io/outside","address":"198.18.0.10"},"fromFloatingPool":true}`

func TestAnAnnotationOfFormat1IsReadWhole(t *testing.T) {
	var all []Allocated
	for _, sample := range []string{format1, format1WithDNS, format1WithFloatingPool, format1WithQualified, format1WithPool} {
		a := ParseAllocated(sample, "VirtualMachine", "blue", "vm")
		if got, err := json.Marshal(a); err != nil || string(got) != sample {
			t.Errorf("%s is read as %s: %v", sample, got, err)
		}
		all = append(all, a)
	}
	testsample.RequireAllFields(t, all...)
}

const format1WithQualified = `{"kind":"VirtualMachine","namespace":"blue","name":"vm","interfaces":{"net":{"network":"blue/app","qualified":true}}}`

const format1WithPool = `{"kind":"VirtualMachine","namespace":"blue","name":"vm","mtu":9000,"explicitMtu":true,"pool":{"start":"192.0.2.50","end":"192.0.2.59"}}`

func FuzzParseAllocated(f *testing.F) {
	f.Add(format1)
	f.Add(`{"kind":"VirtualMachine","name":"vm","external":{"cidr6":"::/0"},"interfaces":{"":{"mac":"ff:ff:ff:ff:ff:ff","address":"::1%x"}}}`)
	f.Fuzz(func(t *testing.T, text string) {
		for _, c := range ParseAllocated(text, "VirtualMachine", "red", "vm").Claims() {
			if c.Address.Is6() || c.MAC.IsMulticast() || c.CIDR6.IsValid() && c.CIDR6.Bits() != 64 {
				t.Errorf("no spec could request %s", c)
			}
		}
	})
}
