# The shop without kvctl, for the third way of docs/guides/containers.md and as the measure of the second.
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {app: shop}
  template:
    metadata:
      labels: {app: shop}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: shop
          image: shop:1
          envFrom: [{configMapRef: {name: shop}}]
          readinessProbe:
            httpGet: {path: /health, port: 8000}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /live, port: 8000}
            failureThreshold: 30
          lifecycle:
            preStop: {sleep: {seconds: 5}}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
