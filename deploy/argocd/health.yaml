# Health checks for the kinds of kvnet.io, as a patch of Argo CD's ConfigMap argocd-cm. See docs/tasks/gitops.md.
# A wildcard works only under this key. If your ConfigMap has it already, add the entry there.
data:
  resource.customizations: |
    "kvnet.io/*":
      health.lua: |
        if obj.kind == "Port" or obj.kind == "AvailableNetwork" then
          return {status = "Healthy"}
        end
        for _, c in ipairs((obj.status or {}).conditions or {}) do
          if c.type == "Ready" and c.observedGeneration == obj.metadata.generation then
            local status = "Degraded"
            if c.status == "True" then
              status = "Healthy"
            elseif obj.status.vmStopped then
              status = "Suspended"
            elseif c.reason == "Waiting" then
              status = "Progressing"
            end
            return {status = status, message = c.message}
          end
        end
        return {status = "Progressing", message = "kvnet has not seen this version yet"}
