package wire

// Nicira encodings of match fields.
//
// Deprecated: kvnet does not use these names.
var (
	FieldNXMEthDst   = Field{Class: ClassNXM0, Number: 1, Len: 6}
	FieldNXMEthSrc   = Field{Class: ClassNXM0, Number: 2, Len: 6}
	FieldNXMIPSrc    = Field{Class: ClassNXM0, Number: 7, Len: 4}
	FieldNXMIPDst    = Field{Class: ClassNXM0, Number: 8, Len: 4}
	FieldNXMICMPType = Field{Class: ClassNXM0, Number: 13, Len: 1}
	FieldNXMARPSPA   = Field{Class: ClassNXM0, Number: 16, Len: 4}
	FieldNXMARPTPA   = Field{Class: ClassNXM0, Number: 17, Len: 4}
	FieldNXMARPSHA   = Field{Class: ClassNXM1, Number: 17, Len: 6}
	FieldNXMARPTHA   = Field{Class: ClassNXM1, Number: 18, Len: 6}
	FieldNXMIPTTL    = Field{Class: ClassNXM1, Number: 29, Len: 1}
)
