# Read by deploy/package/build, which installs the files under $ROOT first.
name: kvnet
arch: ${ARCH}
version: ${PACKAGE_VERSION}
version_schema: none
section: net
maintainer: The kvnet authors
license: Apache-2.0
description: |-
  Network controller for KubeVirt VMs on Open vSwitch
  The server, the node agent, the client commands and the CNI plugin.
rpm:
  buildhost: localhost
overrides:
  deb:
    suggests: [openvswitch-switch]
  rpm:
    suggests: [openvswitch]
scripts:
  postinstall: deploy/package/postinstall
  preremove: deploy/package/preremove
contents:
  - {src: "${ROOT}/usr/bin/kvnet", dst: /usr/bin/kvnet, expand: true}
  - {src: "${ROOT}/usr/bin/kvnet-cni", dst: /usr/bin/kvnet-cni, expand: true}
  - {src: "${ROOT}/usr/lib/systemd/system/*", dst: /usr/lib/systemd/system/, expand: true}
  - {src: "${ROOT}/usr/lib/sysusers.d/kvnet.conf", dst: /usr/lib/sysusers.d/kvnet.conf, expand: true}
  - {src: "${ROOT}/usr/share/selinux/packages/kvnet.cil", dst: /usr/share/selinux/packages/kvnet.cil, expand: true}
  - {src: "${ROOT}/usr/share/bash-completion/completions/kvnet", dst: /usr/share/bash-completion/completions/kvnet, expand: true}
  - {src: "${ROOT}/usr/share/fish/vendor_completions.d/kvnet.fish", dst: /usr/share/fish/vendor_completions.d/kvnet.fish, expand: true}
  - {src: "${ROOT}/usr/share/zsh/site-functions/_kvnet", dst: /usr/share/zsh/vendor-completions/_kvnet, expand: true, packager: deb}
  - {src: "${ROOT}/usr/share/zsh/site-functions/_kvnet", dst: /usr/share/zsh/site-functions/_kvnet, expand: true, packager: rpm}
  - {src: "${ROOT}/usr/share/doc/kvnet", dst: /usr/share/doc/kvnet, type: tree, expand: true}
  - {dst: /etc/kvnet, type: dir, file_info: {mode: 0755}}
  - {src: "${ROOT}/etc/kvnet/*.yaml", dst: /etc/kvnet/, type: config|noreplace, expand: true}
