apiVersion: v1
kind: Namespace
metadata:
  name: martlet
  labels:
    pod-security.kubernetes.io/enforce: restricted
