version: "2"

linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable:
    - bodyclose
    - copyloopvar
    - depguard
    - errorlint
    - gocritic
    - misspell
    - nilerr
    - revive
    - unconvert
    - unparam
  settings:
    # Which package may import what (docs/develop/architecture.md).
    depguard:
      rules:
        libopenflow:
          files: ["!**/southbound/openflow/**"]
          deny:
            - pkg: github.com/contiv/libOpenflow
              desc: only southbound/openflow knows the wire
        etcd:
          files: ["!**/cluster/store/**", "!**/cluster/etcd/**"]
          deny:
            - pkg: go.etcd.io
              desc: only cluster/store and cluster/etcd use etcd
        gin:
          files: ["!**/northbound/rest/**"]
          deny:
            - pkg: github.com/gin-gonic/gin
              desc: only northbound/rest knows the web framework
        gobgp:
          files: ["!**/server/bgp/**"]
          deny:
            - pkg: github.com/osrg/gobgp
              desc: only server/bgp speaks BGP
        client-go:
          files: ["!**/northbound/kubernetes/**", "!**/internal/jsonpath/**", "!**/agentapi/kube/**", "!**/integration/**"]
          deny:
            - pkg: k8s.io/client-go
              desc: only northbound/kubernetes and agentapi/kube talk to Kubernetes
        southbound:
          files: ["**/southbound/**", "!$test"]
          deny:
            - pkg: kvnet/handlers
              desc: the contract between handlers and the southbound is in southbound/desired
            - pkg: kvnet/northbound
              desc: data flows from the northbound to the southbound
            - pkg: kvnet/cluster
              desc: the southbound reads model/state, not the store
        handlers:
          files: ["**/handlers/**", "!$test"]
          deny:
            - pkg: kvnet/northbound
              desc: data flows from the northbound to the handlers
            - pkg: kvnet/cluster
              desc: handlers read model/state, not the store
        client:
          files: ["**/northbound/api/**", "**/northbound/client/**", "**/cli/**", "**/northbound/onos/**", "!$test"]
          deny:
            - pkg: kvnet/northbound/rest
              desc: the client does not import the server; shared types are in northbound/api
            - pkg: kvnet/northbound/kubernetes
              desc: the client does not import the server
            - pkg: kvnet/cluster
              desc: the client does not import the server
        server:
          files: ["!**/cmd/kvnet/**", "!**/server/**", "!$test"]
          deny:
            - pkg: kvnet/server
              desc: server wires the other packages, and only main imports it
        duties:
          files: ["**/agent/*/**"]
          deny:
            - pkg: kvnet/agent/duties
              desc: only the table imports a duty; what duties share is an argument
        host:
          files: ["**/agent/host/**"]
          deny:
            - pkg: kvnet/agent$
              desc: the agent uses agent/host, not the reverse
            - pkg: kvnet/agent/
              desc: the agent uses agent/host, not the reverse
        node:
          files: ["**/server/**", "**/agentapi/**"]
          deny:
            - pkg: kvnet/agent$
              desc: servers and agents share only agentapi
            - pkg: kvnet/agent/
              desc: servers and agents share only agentapi
            - pkg: kvnet/agent/host
              desc: a server does not change its host
            - pkg: kvnet/internal/agent
              desc: a server does not change its host
            - pkg: github.com/google/nftables
              desc: a server does not change its host
        utilities:
          files: ["${base-path}/internal/**", "!$test"]
          deny:
            - pkg: kvnet/cluster
              desc: internal is the bottom layer
            - pkg: kvnet/handlers
              desc: internal is the bottom layer
            - pkg: kvnet/model
              desc: internal is the bottom layer
            - pkg: kvnet/northbound
              desc: internal is the bottom layer
            - pkg: kvnet/southbound
              desc: internal is the bottom layer
        model:
          files: ["**/model/**", "!$test"]
          deny:
            - pkg: kvnet/cluster
              desc: model imports none of the others
            - pkg: kvnet/handlers
              desc: model imports none of the others
            - pkg: kvnet/northbound
              desc: model imports none of the others
            - pkg: kvnet/southbound
              desc: model imports none of the others
    revive:
      rules:
        - name: context-as-argument
          arguments:
            - allow-types-before: testing.TB
        - name: early-return
        - name: error-strings
        - name: exported
        - name: package-comments
    staticcheck:
      checks:
        - all
        # x.Embedded.Method says whose method it is where two have the same name.
        - -QF1008

  exclusions:
    presets:
      # Closing what is given up anyway may fail unnoticed.
      - std-error-handling
    rules:
      # A test's helper takes what makes a line of the test readable, also if
      # all lines say the same.
      - path: _test\.go
        linters: [unparam]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

formatters:
  enable:
    - gofmt
