apiVersion: batch/v1
kind: CronJob
metadata:
  name: martlet-backup
spec:
  jobTemplate:
    spec:
      template:
        spec:
          containers:
            - name: kvctl
              volumeMounts:
                - name: client-tls
                  mountPath: /etc/martlet/client
                  readOnly: true
          volumes:
            - name: client-tls
              secret:
                secretName: martlet-client-tls
                defaultMode: 0440
