"""A modest client beside crowds, on Martlet and etcd. docs/reference/performance.md describes the method."""
