{{- $args := list "lock" (printf "--endpoints=%s:7401" (include "holdfast.name" $)) "--wait=30s" "helm-test" "--" "true" }}
{{- $annotations := dict "helm.sh/hook" "test" "argocd.argoproj.io/hook" "Skip" }}
{{- include "holdfast.job" (dict "root" $ "purpose" "test" "script" `exec holdfast "$@"` "args" $args "annotations" $annotations) }}
