package source

import "testing"

func FuzzAnnotationsOfAVM(f *testing.F) {
	for _, text := range []string{`["a",7]`, `[null,{"network":"n","ipAddress":"10.0.0.1","allowedAddresses":["10.0.0.0/8","x","::1"]}]`, `{`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		v := &VM{}
		v.readAddresses(text)
		v.readGroups(text)
		if invalid := v.incomplete || v.GroupsInvalid || len(v.invalid) > 0; invalid && len(v.warnings) == 0 || len(v.warnings) > 3*(MaxReasons+1) {
			t.Errorf("complaints %q", v.warnings.Texts())
		}
	})
}
