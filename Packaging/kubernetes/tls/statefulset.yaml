apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: martlet
spec:
  template:
    spec:
      containers:
        - name: kvserver
          volumeMounts:
            - name: server-tls
              mountPath: /etc/martlet/server
              readOnly: true
            - name: client-tls
              mountPath: /etc/martlet/client
              readOnly: true
      volumes:
        - name: server-tls
          secret:
            secretName: martlet-server-tls
            defaultMode: 0440
        - name: client-tls
          secret:
            secretName: martlet-client-tls
            defaultMode: 0440
