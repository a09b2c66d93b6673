# Settings of this member, under the names of etcd's flags. `man kvserver` explains them all.
# Validate them with: sudo -u martlet kvserver check --config-file /etc/martlet/martlet.yaml
#
# Settings that begin with "initial-" permanently assign the data directory to a cluster at the
# first start. Set them before you run: sudo systemctl enable --now martlet

name: default
data-dir: /var/lib/martlet

listen-client-urls: http://localhost:2379
listen-peer-urls: http://localhost:2380

# One of three, on a machine with the address 10.0.0.1. Without TLS, use addresses that only trusted
# machines reach.
#
# name: n1
# listen-client-urls: http://10.0.0.1:2379
# listen-peer-urls: http://10.0.0.1:2380
# initial-cluster: n1=http://10.0.0.1:2380,n2=http://10.0.0.2:2380,n3=http://10.0.0.3:2380

# To join a running cluster, also set what `kvctl member add` prints for this file, including:
# initial-cluster-state: existing
# Variables such as ETCD_INITIAL_CLUSTER have no effect beside this file.

# Revision history to retain: a duration, or 0 for all.
# auto-compaction-retention: 12h
