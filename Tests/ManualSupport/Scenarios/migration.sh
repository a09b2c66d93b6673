# shellcheck shell=bash source=/dev/null disable=SC2154
source ./harness.sh

tar -xOf "$REPOSITORY/Tests/Etcd/EtcdBackupTests/Samples.tar.xz" 3.5.db >etcd.db
# Stands in for the etcd cluster that is mirrored.
single_member 5

scenario() {
    for n in 1 2 3; do
        example restore "s/--name n1/--name n$n/"
        rm -rf n$n
        mv /var/lib/martlet n$n
        member $n --initial-cluster "$(three_members)"
    done
    example connect
    # The snapshot has authentication enabled.
    MARTLET_USER=root:secret-root serving 1 2 3
    kvctl --user root:secret-root auth disable
    prints /app/ kvctl get --prefix / --keys-only

    kvctl --endpoints 10.0.0.5:2379 put /mirrored value
    background mirror
    eventually has_value /mirrored value
    kvctl --endpoints 10.0.0.5:2379 put /last "write $round"
    example marker
    stop mirror
    has_value /last "write $round"

    example export
    etcdctl snapshot status for-etcd.db
    rm -f backup.snap
    kvctl snapshot save backup.snap
    stop n1
    mv n1 /var/lib/martlet
    example offline
    mv /var/lib/martlet n1
    member 1 --initial-cluster "$(three_members)" --snapshot-format etcd
    serving 1 2 3
    example pipeline
    for file in from-backup.db from-member.db pipeline.db; do cmp for-etcd.db $file; done
    stop n1 n2 n3
}
twice scenario
