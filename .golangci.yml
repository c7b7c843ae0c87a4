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
          files: ["!${base-path}/server/bgp/**"]
          deny:
            - pkg: github.com/osrg/gobgp
              desc: only server/bgp speaks BGP
        client-go:
          files: ["!**/northbound/kubernetes/**", "!**/internal/jsonpath/**", "!**/agentapi/kube/**", "!**/integration/**"]
          deny:
            - pkg: k8s.io/client-go
              desc: only northbound/kubernetes and agentapi/kube talk to Kubernetes
        # A folder imports only itself and the folders in lower layers. Paths are prefixes, so kvnet/agent includes kvnet/agentapi.
        cmd:
          files: ["${base-path}/cmd/**", "!$test"]
          deny:
            - pkg: kvnet/integration
              desc: no program imports the labs
            - pkg: kvnet/deploy
              desc: no program imports the tools that package it
        server:
          files: ["${base-path}/server/**", "!$test"]
          list-mode: lax
          allow: [kvnet/server, kvnet/agentapi, kvnet/northbound, kvnet/handlers, kvnet/cluster, kvnet/southbound, kvnet/model, kvnet/openapi, kvnet/internal]
          deny: &other-folders
            - pkg: kvnet/
              desc: a folder imports only the folders below it in docs/develop/architecture.md
        agent:
          files: ["${base-path}/agent/**", "!$test"]
          list-mode: lax
          allow: [kvnet/agent, kvnet/northbound, kvnet/handlers, kvnet/cluster, kvnet/southbound, kvnet/model, kvnet/openapi, kvnet/internal]
          deny: *other-folders
        cli:
          files: ["${base-path}/cli/**", "!$test"]
          list-mode: lax
          allow: [kvnet/cli, kvnet/agentapi, kvnet/northbound, kvnet/handlers, kvnet/southbound, kvnet/model, kvnet/openapi, kvnet/internal]
          deny: *other-folders
        agentapi:
          files: ["${base-path}/agentapi/**", "!$test"]
          list-mode: lax
          allow: [kvnet/agentapi, kvnet/northbound, kvnet/handlers, kvnet/cluster, kvnet/southbound, kvnet/model, kvnet/openapi, kvnet/internal]
          deny: *other-folders
        northbound:
          files: ["${base-path}/northbound/**", "!$test"]
          list-mode: lax
          allow: [kvnet/northbound, kvnet/handlers, kvnet/cluster, kvnet/southbound, kvnet/model, kvnet/openapi, kvnet/internal]
          deny: *other-folders
        handlers:
          files: ["${base-path}/handlers/**", "!$test"]
          list-mode: lax
          allow: [kvnet/handlers, kvnet/southbound, kvnet/model, kvnet/openapi, kvnet/internal]
          deny: *other-folders
        cluster:
          files: ["${base-path}/cluster/**", "!$test"]
          list-mode: lax
          allow: [kvnet/cluster, kvnet/southbound, kvnet/model, kvnet/openapi, kvnet/internal]
          deny: *other-folders
        southbound:
          files: ["${base-path}/southbound/**", "!$test"]
          list-mode: lax
          allow: [kvnet/southbound, kvnet/model, kvnet/openapi, kvnet/internal]
          deny: *other-folders
        model:
          files: ["${base-path}/model/**", "!$test"]
          list-mode: lax
          allow: [kvnet/model, kvnet/openapi, kvnet/internal]
          deny: *other-folders
        openapi:
          files: ["${base-path}/openapi/**", "!$test"]
          list-mode: lax
          allow: [kvnet/openapi]
          deny: *other-folders
        internal:
          files: ["${base-path}/internal/**", "!$test"]
          list-mode: lax
          allow: [kvnet/internal]
          deny: *other-folders
        # Boundaries that the layers do not draw.
        command-line:
          files: ["${base-path}/cmd/internal/**", "!$test"]
          deny:
            - pkg: kvnet/server
              desc: cmd/internal has only what command lines need
            - pkg: kvnet/agent$
              desc: cmd/internal has only what command lines need
            - pkg: kvnet/agent/
              desc: cmd/internal has only what command lines need
            - pkg: kvnet/handlers
              desc: cmd/internal has only what command lines need
            - pkg: kvnet/southbound
              desc: cmd/internal has only what command lines need
            - pkg: kvnet/northbound/rest
              desc: cmd/internal has only what command lines need
        client:
          files: ["${base-path}/cli/**", "${base-path}/northbound/{api,client,onos}/**", "!$test"]
          deny:
            - pkg: kvnet/northbound/rest
              desc: the client does not import the server; shared types are in northbound/api
            - pkg: kvnet/northbound/kubernetes
              desc: the client does not import the server
            - pkg: kvnet/cluster
              desc: the client does not import the server
        duties:
          files: ["${base-path}/agent/*/**"]
          deny:
            - pkg: kvnet/agent/duties
              desc: only the table imports a duty; what duties share is an argument
        host:
          files: ["${base-path}/agent/host/**"]
          list-mode: lax
          allow: [kvnet/agent/host]
          deny:
            - pkg: kvnet/agent$
              desc: the agent uses agent/host, not the reverse
            - pkg: kvnet/agent/
              desc: the agent uses agent/host, not the reverse
        nftables:
          files: ["!${base-path}/agent/**", "!${base-path}/integration/**"]
          deny:
            - pkg: github.com/google/nftables
              desc: only agent changes a host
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
