{{- /* maxMemory in whole MiB. values.schema.json has checked its form. */}}
{{- define "chasqui.maxMemory" }}
  {{- $mib := .Values.maxMemory }}
  {{- if kindIs "string" $mib }}
    {{- $unit := regexFind "[A-Z]+$" (upper $mib) }}
    {{- $base := ternary 1000 1024 (regexMatch "^.B$" $unit) }}
    {{- $bytes := regexFind "^[0-9.]+" $mib | float64 }}
    {{- range until (get (dict "B" 0 "K" 1 "M" 2 "G" 3 "T" 4) (substr 0 1 $unit)) }}
      {{- $bytes = mulf $bytes $base }}
    {{- end }}
    {{- $mib = div (int64 $bytes) 1048576 }}
    {{- if lt $mib 64 }}
      {{- fail (printf "maxMemory: %s is less than 64MiB" .Values.maxMemory) }}
    {{- end }}
  {{- end }}
  {{- int64 $mib }}
{{- end }}
