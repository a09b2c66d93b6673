# For clients: the members that are ready.
apiVersion: v1
kind: Service
metadata:
  name: martlet
spec:
  selector:
    app.kubernetes.io/name: martlet
  ports:
    - name: client
      port: 2379
      targetPort: client
---
# A stable name for each member. Members must find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: martlet-members
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: martlet
  ports:
    - name: client
      port: 2379
    - name: peer
      port: 2380
    - name: metrics
      port: 2381
