apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: martlet
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: martlet
