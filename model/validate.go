package model

// Validator is implemented by all wanted objects.
type Validator interface {
	Object
	// Validate adds what is wrong with the object. An object with a fault must not
	// be stored.
	Validate(f *Faults)
}

// maxWarnings bounds the sentences about one object.
const maxWarnings = 8
