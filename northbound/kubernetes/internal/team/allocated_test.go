package team

import (
	"encoding/json"
	"testing"
)

// format1 has every field of the annotation's first format.
const format1 = `{"kind":"VirtualMachine","namespace":"blue","name":"vm","interfaces":{"net":{"mac":"02:00:00:00:00:01","macRequested":true,` +
	`"network":"blue/app","address":"10.10.0.5","prefix":{"network":"kvnet.io/outside","cidr6":"2001:db8:1::/64"}}},` +
	`"vip":{"network":"blue/app","address":"10.10.0.6"},"external":{"network":"kvnet.io/outside","address":"203.0.113.100"},` +
	`"mtu":1450,"hostName":true,"noDefaultDns":true,"healthCheck":true}`

func TestAnAnnotationOfFormat1IsReadWhole(t *testing.T) {
	if got, err := json.Marshal(ParseAllocated(format1, "VirtualMachine", "blue", "vm")); err != nil || string(got) != format1 {
		t.Errorf("read as %s: %v", got, err)
	}
}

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
