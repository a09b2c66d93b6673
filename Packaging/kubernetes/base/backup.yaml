apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: martlet-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      # 24 backups and the one in progress, at the full quota.
      storage: 16Gi
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: martlet-backup
spec:
  schedule: "17 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: 1800
      backoffLimit: 3
      template:
        metadata:
          labels:
            app.kubernetes.io/name: martlet-backup
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: kvctl
              image: martlet
              command: [kvctl]
              args:
                - snapshot
                - save
                - --endpoints=$(SCHEME)://martlet:2379
                - --dir=/var/backups/martlet
                - --keep=24
                # To encrypt the backups, name a public key; see docs/guides/secrets.md.
                # - --encrypt-to=age1...
              envFrom:
                - configMapRef:
                    name: martlet
              resources:
                requests:
                  cpu: 100m
                  memory: 256Mi
                limits:
                  memory: 256Mi
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              volumeMounts:
                - name: backups
                  mountPath: /var/backups/martlet
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: martlet-backups
