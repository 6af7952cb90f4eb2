# The settings of chasqui on this machine. Each is a flag without its dashes: see "chasqui serve --help".
# After a change:
#
#     chasqui config check /etc/chasqui/chasqui.yaml
#     systemctl restart chasqui@serve
#
# The settings of backups are in backup.env.

# A host with all roles: systemctl enable --now chasqui@serve
serve:
  data: /var/lib/chasqui
  # The web console, health checks and metrics.
  admin: 127.0.0.1:9325

  # Either one machine, which can grow to three later:
  #alone: true

  # Or the first three machines, the same on all of them.
  #hosts: [a.example, b.example, c.example]
  # The token from "chasqui host invite --found", the same on all of them. It can be removed when the cluster is ready.
  #join: TOKEN

  # To restore a backup that has no passphrase: the keyring of the lost cluster, before the first start.
  #keyring: /etc/chasqui/old-keyring

# A single role: systemctl enable --now chasqui@backend
#backend:
#  id: backend-1
#  data: /var/lib/chasqui/backend-1
#  listen: 10.0.0.1:9360
#  join: TOKEN
