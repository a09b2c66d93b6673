# A patch that makes the members' pods idle, so that a backup can be restored into their volumes,
# each in its own zone. Applying the manifests reverts it. See docs/guides/kubernetes.md#restore.
spec:
  template:
    spec:
      containers:
        - name: kvserver
          command: [sh, -c, "trap 'exit 0' TERM; sleep infinity & wait"]
          args: null
          lifecycle: null
          startupProbe: null
          livenessProbe: null
          readinessProbe: null
