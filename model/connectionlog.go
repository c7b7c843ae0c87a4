package model

// LogMode says which connections of a VM are logged.
type LogMode string

// The modes, from the narrowest to the widest.
const (
	LogNone   LogMode = ""
	LogDenied LogMode = "Denied"
	LogAll    LogMode = "All"
)

func (m LogMode) validate(f *Faults) {
	if m != LogNone && m != LogDenied && m != LogAll {
		f.Add("log %q is not one of Denied, All", Shown(string(m)))
	}
}
