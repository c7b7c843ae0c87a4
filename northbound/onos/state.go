package onos

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"kvnet/northbound/client"
)

// State is what an ONOS knows: its objects by kind, in ONOS's own JSON.
type State map[string][]json.RawMessage

// Read reads everything that ONOS's REST tells.
func Read(ctx context.Context, c client.Client) (State, error) {
	s := State{}
	for _, k := range kinds {
		if k.command != "" {
			continue
		}
		list, err := k.read(ctx, c)
		if err != nil {
			return nil, fmt.Errorf("read the %ss of ONOS: %w", k.name, err)
		}
		s[k.name] = list
	}
	return s, nil
}

// read reads all objects of a kind from a server.
func (k *kind) read(ctx context.Context, c client.Client) ([]json.RawMessage, error) {
	var answer map[string][]json.RawMessage
	if err := c.Get(ctx, k.path, &answer); err != nil {
		return nil, err
	}
	list, ok := answer[k.wrapper]
	if !ok {
		return nil, fmt.Errorf("the answer has no %s", k.wrapper)
	}
	return list, nil
}

// The kinds that ONOS's REST doesn't tell.
const (
	Nodes = "node"
	Ports = "port"
)

// AddPrinted adds the nodes or the ports, as ONOS's shell prints them with the option -j.
func (s State) AddPrinted(name string, text io.Reader) error {
	k := kindOf(name)
	b, err := io.ReadAll(text)
	if err != nil {
		return err
	}
	var list []json.RawMessage
	if err := json.Unmarshal(b, &list); err != nil {
		return fmt.Errorf("it isn't the list that `%s` prints: %w", k.command, err)
	}
	s[name] = list
	return nil
}

// Write writes the state as a text that Load reads.
func (s State) Write(out io.Writer) error {
	b, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		return err
	}
	_, err = out.Write(append(b, '\n'))
	return err
}

// Load reads a state that was written with Write.
func Load(in io.Reader) (State, error) {
	b, err := io.ReadAll(in)
	if err != nil {
		return nil, err
	}
	var s State
	if err := json.Unmarshal(b, &s); err != nil {
		return nil, err
	}
	for name := range s {
		if kindOf(name) == nil {
			return nil, fmt.Errorf("%q is no kind of object", name)
		}
	}
	if s == nil {
		return nil, errors.New("it is empty")
	}
	return s, nil
}

// nullText is what ONOS has stored where a client has sent null.
var nullText = []byte(`"null"`)

// withoutNulls takes optional fields out of an object that ONOS has read from null.
func withoutNulls(raw json.RawMessage) json.RawMessage {
	if !bytes.Contains(raw, nullText) {
		return raw
	}
	var v any
	if json.Unmarshal(raw, &v) != nil {
		return raw // which the decoder will refuse
	}
	dropNulls(v)
	out, err := json.Marshal(v)
	if err != nil {
		return raw
	}
	return out
}

func dropNulls(v any) {
	switch v := v.(type) {
	case []any:
		for _, x := range v {
			dropNulls(x)
		}
	case map[string]any:
		for _, name := range []string{"description", "podName", "etherType", "protocol", "remoteGroupId"} {
			if v[name] == "null" {
				delete(v, name)
			}
		}
		if _, floating := v["floatingIp"]; floating && v["vmName"] == "null" {
			delete(v, "vmName")
		}
		for _, x := range v {
			dropNulls(x)
		}
	}
}
