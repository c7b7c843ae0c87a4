package onos

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"kvnet/internal/document"
	"kvnet/internal/textfile"
	"kvnet/model"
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
		return nil, fmt.Errorf("the response has no %s", k.wrapper)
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
	b, documents, err := readJSON(text)
	if err != nil {
		return fmt.Errorf("it isn't the list that `%s` prints: %w", k.command, err)
	}
	var all []json.RawMessage
	d := json.NewDecoder(bytes.NewReader(b))
	for _, n := range documents { // jq '.[]' prints the objects in a row
		list := make([]json.RawMessage, 1)
		switch wrapped := n.Get(k.wrapper); {
		case n.Kind == document.List:
			err = d.Decode(&list)
		case n.Get("macAddress") != nil || n.Get("hostname") != nil:
			err = d.Decode(&list[0])
		case wrapped != nil && wrapped.Kind == document.List:
			var lists map[string]json.RawMessage
			err = cmp.Or(d.Decode(&lists), json.Unmarshal(lists[k.wrapper], &list))
		default:
			err = document.Errorf(n.Line, "it isn't the list that `%s` prints", k.command)
		}
		if err != nil {
			return err
		}
		all = append(all, list...)
	}
	s[name] = all
	return nil
}

// readJSON returns a text that holds at least one JSON object or list, and its values.
func readJSON(in io.Reader) ([]byte, []*document.Node, error) {
	text, err := textfile.ReadAll(in)
	if err != nil {
		return nil, nil, err
	}
	documents, err := document.ParseJSON(text)
	if err == nil && len(documents) == 0 {
		err = errors.New("it is empty")
	}
	return text, documents, err
}

func needList(name string, n *document.Node) error {
	if n.Kind != document.List && !n.Absent() {
		return document.Errorf(n.Line, "%s needs a list, not %s", name, n)
	}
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
	b, documents, err := readJSON(in)
	if err != nil {
		return nil, err
	}
	if last := documents[len(documents)-1]; len(documents) > 1 || last.Kind != document.Object {
		return nil, document.Errorf(last.Line, "one object is needed, as --save writes it")
	}
	for _, f := range documents[0].Fields {
		if kindOf(f.Name) == nil {
			return nil, document.Errorf(f.Line, "%q is not a known kind", model.Shown(f.Name))
		}
		if err := needList(f.Name, f.Value); err != nil {
			return nil, err
		}
	}
	var s State
	err = json.Unmarshal(b, &s)
	return s, err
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
