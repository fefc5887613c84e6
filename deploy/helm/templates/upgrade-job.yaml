{{- if .Values.jobs.beforeUpgrade }}
{{- $args := list "members" "remove" "--ignore-missing" "--timeout=30s" }}
{{- /* No release has an eighth pod. With its name the list is never empty. */}}
{{- range untilStep 7 (sub .Values.replicas 1 | int) -1 }}
{{- $args = append $args (printf "%s-%d" (include "holdfast.name" $) .) }}
{{- end }}
{{- /* Argo CD would run Helm's hook before its first sync, when not even the Secret exists. Its own annotation replaces Helm's. */}}
{{- $annotations := dict "helm.sh/hook" "pre-upgrade,pre-rollback" "argocd.argoproj.io/hook" "Sync" "argocd.argoproj.io/hook-delete-policy" "BeforeHookCreation,HookSucceeded" }}
{{- include "holdfast.job" (dict "root" $ "purpose" "upgrade" "script" (.Files.Get "scripts/upgrade.sh") "args" $args "annotations" $annotations) }}
{{- end }}
