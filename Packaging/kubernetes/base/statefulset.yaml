apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: martlet
spec:
  replicas: 3
  serviceName: martlet-members
  # No member is ready until all have started. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: martlet
  template:
    metadata:
      labels:
        app.kubernetes.io/name: martlet
    spec:
      automountServiceAccountToken: false
      # The Service "martlet" would add variables that look like settings, such as MARTLET_PORT.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        # Strict, because a volume binds its member to the zone of the first placement.
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: martlet
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: martlet
      containers:
        - name: kvserver
          image: martlet
          command: [kvserver]
          args:
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/martlet/data
            - --listen-client-urls=$(SCHEME)://[::]:2379
            - --listen-peer-urls=$(SCHEME)://[::]:2380
            - --listen-metrics-urls=http://[::]:2381
            - --advertise-client-urls=$(SCHEME)://$(POD_NAME).martlet-members.$(NAMESPACE).svc:2379
            - --initial-advertise-peer-urls=$(SCHEME)://$(POD_NAME).martlet-members.$(NAMESPACE).svc:2380
          envFrom:
            - configMapRef:
                name: martlet
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            # Kubernetes copies this label from the node. Without it, the member has no zone.
            - name: MARTLET_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            # A variable, because the restore procedure reads it too.
            - name: MARTLET_INITIAL_CLUSTER
              value: "\
                martlet-0=$(SCHEME)://martlet-0.martlet-members.$(NAMESPACE).svc:2380,\
                martlet-1=$(SCHEME)://martlet-1.martlet-members.$(NAMESPACE).svc:2380,\
                martlet-2=$(SCHEME)://martlet-2.martlet-members.$(NAMESPACE).svc:2380"
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: metrics
              containerPort: 2381
          # The Service sends new connections to a deleted pod until kube-proxy has caught up.
          lifecycle:
            preStop:
              exec:
                command: [sleep, "5"]
          # /livez passes without a leader, because a restart would not bring one back.
          startupProbe:
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
          livenessProbe:
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: metrics
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          # Memory: docs/guides/deployment.md#requirements, plus some for `kubectl exec`.
          # No CPU limit: throttling delays heartbeats.
          resources:
            requests:
              cpu: 250m
              memory: 2Gi
            limits:
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/martlet
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 4Gi
