{{- /* The file of declared queues and topics, or nothing. The values of an earlier chart have neither. */}}
{{- define "chasqui.queues" }}
  {{- $file := dict }}
  {{- range $name := list "queues" "topics" }}
    {{- with get $.Values $name }}
      {{- $_ := set $file $name . }}
    {{- end }}
  {{- end }}
  {{- with $file }}
    {{- toYaml . }}
  {{- end }}
{{- end }}
