package source

import "strings"

// LinkerdAnnotation asks for the proxy of the service mesh Linkerd.
const LinkerdAnnotation = "linkerd.io/inject"

// vmBinding is the part of an interface that says how KubeVirt connects it to the pod.
type vmBinding struct {
	Passt        *struct{} `json:"passt"`
	PasstBinding *struct{} `json:"passtBinding"`
	Slirp        *struct{} `json:"slirp"`
	Plugin       struct {
		Name string `json:"name"`
	} `json:"binding"`
}

// bySockets names the binding if it listens on the pod's ports, or returns "". An administrator chooses a plugin's name.
func (b vmBinding) bySockets() string {
	switch {
	case b.Passt != nil || b.PasstBinding != nil || strings.Contains(b.Plugin.Name, "passt"):
		return "passt"
	case b.Slirp != nil || strings.Contains(b.Plugin.Name, "slirp"):
		return "slirp"
	}
	return ""
}
