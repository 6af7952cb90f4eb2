# The configuration file of each pod, by the pod's name.
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}
  labels: {app.kubernetes.io/name: chasqui, app.kubernetes.io/instance: {{ .Release.Name }}}
stringData:
{{- $founding := required "token: give what \"chasqui host invite --found\" prints, the same at every upgrade" .Values.token }}
{{- $defaults := dict }}
{{- if .Values.certificate }}
  {{- /* Each pod checks that clients accept the certificate. They know the Service, and not the pod. */}}
  {{- $defaults = dict "public-url" (printf "https://%s.%s:%v" .Release.Name .Release.Namespace .Values.service.port) }}
{{- end }}
{{- $given := deepCopy (.Values.settings | default dict) }}
{{- if .Values.podRoles }}
  {{- /* The settings may name other issuers, as a list or with commas. */}}
  {{- $others := $given.issuer | default list | join "," | splitList "," | compact }}
  {{- $_ := set $given "issuer" (append $others "kubernetes" | uniq) }}
{{- end }}
{{- range $i := until (int .Values.replicas) }}
  {{- $pod := printf "%s-%d" $.Release.Name $i }}
  {{- $token := get $.Values.invitations $pod }}
  {{- if and (ge $i 3) (not $token) }}
    {{- fail (printf "invitations: %s has none; run: kubectl exec %s-0 -- chasqui host invite %s.%s-hosts --role all" $pod $.Release.Name $pod $.Release.Name) }}
  {{- end }}
  {{ $pod }}: |
    {{- $settings := dict "join" (default $founding $token) "max-memory" (include "chasqui.maxMemory" $ | int64) }}
    {{- toYaml (dict "serve" (merge $settings $given $defaults)) | nindent 4 }}
{{- end }}
