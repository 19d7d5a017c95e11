# SPDX-License-Identifier: PostgreSQL
apiVersion: v1
kind: Secret
metadata: {name: db}
data:
  {{- range $key, $text := .Values.passwords }}
  {{ $key }}: {{ b64enc $text }}
  {{- end }}
---
apiVersion: v1
kind: Secret
metadata: {name: db-keys}
data:
  tls.crt: {{ b64enc .Values.keys.crt }}
  tls.key: {{ b64enc .Values.keys.key }}
  router.key: {{ b64enc .Values.keys.router }}
---
apiVersion: v1
kind: Service
metadata: {name: gitea}
spec: {selector: {app: gitea}, ports: [{port: 3000}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: gitea}
spec:
  selector: {matchLabels: {app: gitea}}
  template:
    metadata: {labels: {app: gitea}}
    spec:
      securityContext: {runAsNonRoot: true, fsGroup: 1000, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: gitea
          image: gitea
          imagePullPolicy: Never
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          env:
            - {name: DB_SSL_MODE, value: require}
            {{- range list "host" "port" "database" "user" "password" }}
            - {name: DB_{{ . }}, valueFrom: {secretKeyRef: {name: gitea-database, key: {{ . }}}}}
            {{- end }}
          readinessProbe: {tcpSocket: {port: 3000}, periodSeconds: 2}
          # Gitea reads its password only at its start.
          livenessProbe:
            exec: {command: [sh, -c, '! [ -e /database/password ] || [ "$(cat /database/password)" = "$DB_password" ]']}
            periodSeconds: 5
            timeoutSeconds: 10
          volumeMounts: [{name: home, mountPath: /home/git}, {name: database, mountPath: /database}]
      volumes: [{name: home, emptyDir: {}}, {name: database, secret: {secretName: gitea-database}}]
