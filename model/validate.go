package model

// Validator is implemented by all wanted objects.
type Validator interface {
	Object
	// Validate adds what is wrong with the object. An object with a fault must not
	// be stored.
	Validate(f *Faults)
}

// Warner is implemented by objects that may be stored although a part of them has no
// effect.
//
// It joins the results of the functions Lint…, which kvnet itself runs one by one, as named checks.
type Warner interface {
	// Warnings returns a sentence for each such part.
	Warnings() []string
}

// maxWarnings bounds the sentences about one object.
const maxWarnings = 8
