# An idle pod through which to copy backups from their volume. It is scaled up only for that,
# because it keeps the backup job from mounting the volume on another node.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: martlet-backups
spec:
  replicas: 0
  serviceName: martlet-backups
  selector:
    matchLabels:
      app.kubernetes.io/name: martlet-backups
  template:
    metadata:
      labels:
        app.kubernetes.io/name: martlet-backups
    spec:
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
        - name: reader
          image: martlet
          command: [sh, -c, "trap 'exit 0' TERM; sleep infinity & wait"]
          resources:
            requests:
              cpu: 10m
              memory: 64Mi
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
              readOnly: true
      volumes:
        - name: backups
          persistentVolumeClaim:
            claimName: martlet-backups
