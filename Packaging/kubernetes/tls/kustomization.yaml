# mTLS for clients and peers. It needs two Secrets: see docs/guides/kubernetes.md#tls.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: martlet
resources:
  - ../base
patches:
  - path: statefulset.yaml
  - path: backup.yaml
configMapGenerator:
  - name: martlet
    behavior: merge
    literals:
      - SCHEME=https
      - MARTLET_CERT_FILE=/etc/martlet/server/tls.crt
      - MARTLET_KEY_FILE=/etc/martlet/server/tls.key
      - MARTLET_TRUSTED_CA_FILE=/etc/martlet/server/ca.crt
      - MARTLET_PEER_CERT_FILE=/etc/martlet/server/tls.crt
      - MARTLET_PEER_KEY_FILE=/etc/martlet/server/tls.key
      - MARTLET_PEER_TRUSTED_CA_FILE=/etc/martlet/server/ca.crt
      # One CA signs both kinds of certificate, so the common name keeps clients off the peer port.
      - MARTLET_PEER_CERT_ALLOWED_CN=martlet-member
      # Pod addresses change, and reverse DNS lags behind them.
      - MARTLET_PEER_SKIP_CLIENT_SAN_VERIFICATION=true
      # For kvctl, in the backup job and under `kubectl exec`.
      - MARTLET_ENDPOINTS=https://localhost:2379
      - MARTLET_CACERT=/etc/martlet/client/ca.crt
      - MARTLET_CERT=/etc/martlet/client/tls.crt
      - MARTLET_KEY=/etc/martlet/client/tls.key
