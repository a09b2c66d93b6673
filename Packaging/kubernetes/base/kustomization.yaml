# Three members, one in each zone. See docs/guides/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: martlet
resources:
  - namespace.yaml
  - services.yaml
  - statefulset.yaml
  - disruption-budget.yaml
  - backup.yaml
  - backup-reader.yaml
images:
  - name: martlet
    newName: martlet
    newTag: 0.12.0
# A change here restarts the members, one at a time.
configMapGenerator:
  - name: martlet
    literals:
      - SCHEME=http
      - MARTLET_INITIAL_CLUSTER_STATE=new
      # 512 MiB. The memory limit in statefulset.yaml depends on it.
      - MARTLET_QUOTA_BACKEND_BYTES=536870912
      - MARTLET_LOG_FORMAT=json
