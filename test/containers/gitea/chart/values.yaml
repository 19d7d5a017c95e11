# SPDX-License-Identifier: PostgreSQL
#
# The installation adds "passwords" (password, gitea, maps) and "keys" (crt, key, router).
pg-ha:
  fullnameOverride: db
  resources: {requests: {cpu: 500m, memory: 512Mi}}
  settings: {shared_buffers: 64MB}
  hba: [hostnossl all gitea all reject]
  roles:
    - {name: gitea, passwordSecret: db, passwordKey: gitea, connectionSecret: gitea-database}
    - {name: Map "maker", passwordSecret: db, passwordKey: maps, connectionSecret: maps-database}
  databases:
    - {name: gitea, owner: gitea}
    - {name: $(maps)/é, owner: Map "maker", extensions: [postgis]}
