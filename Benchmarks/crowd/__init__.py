"""A modest client beside crowds, on Martlet and etcd. Benchmarks/README.md describes the method."""
