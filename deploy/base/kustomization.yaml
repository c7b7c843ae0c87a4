# Three servers of kvnet. docs/tasks/without-helm.md says how to install them, and how to change settings and
# the image by a kustomization of your own.
namespace: kvnet
resources:
- namespace.yaml
- rbac.yaml
- servers.yaml
- services.yaml
configMapGenerator:
- name: kvnet
  envs: [settings.env]
