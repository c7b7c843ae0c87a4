package agentapi

import (
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// DifferenceHeader in a request for settings says that the agent still has the body whose tag it sends. In the response,
// it says that the body is a Difference from that one. Settings list all nodes, and usually only one of those has changed.
const (
	DifferenceHeader = "Kvnet-Difference"
	DifferenceFormat = "zstd"
)

const (
	dictionaryID = 1
	// window reaches back into the former settings of a site with several thousand nodes.
	window = 1 << 20
	// maxDecoded bounds what a difference may expand to.
	maxDecoded = 16 << 20
)

// encoders are reused, because each allocates megabytes.
var encoders sync.Pool

// Difference compresses a body with the former one as the dictionary.
func Difference(former, body []byte) (_ []byte, err error) {
	dictionary := zstd.WithEncoderDictRaw(dictionaryID, former)
	encoder, _ := encoders.Get().(*zstd.Encoder)
	if encoder == nil {
		encoder, err = zstd.NewWriter(nil, dictionary, zstd.WithWindowSize(window), zstd.WithEncoderConcurrency(1))
	} else {
		err = encoder.ResetWithOptions(nil, dictionary)
	}
	if err != nil {
		return nil, fmt.Errorf("compress the settings: %w", err)
	}
	defer encoders.Put(encoder)
	return encoder.EncodeAll(body, nil), nil
}

// ApplyDifference reverses Difference. A checksum detects a former body that is not the server's.
func ApplyDifference(former, difference []byte) ([]byte, error) {
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderDictRaw(dictionaryID, former), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxDecoded))
	if err != nil {
		return nil, fmt.Errorf("read the former settings: %w", err)
	}
	defer decoder.Close()
	body, err := decoder.DecodeAll(difference, nil)
	if err != nil {
		return nil, fmt.Errorf("apply the difference to the former settings: %w", err)
	}
	return body, nil
}
