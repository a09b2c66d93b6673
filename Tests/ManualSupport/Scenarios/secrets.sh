# shellcheck shell=bash source=/dev/null
source ./harness.sh

local_member

scenario() {
    example mark
    example rotate
    printed rotate "the secret value has changed"
    fails grep -r -e first-password -e second-password logs
    prints first-password kvctl history /shop/db/password --show-values

    grep -rq first-password n1
    example purge
    fails grep -rq first-password n1
    has_value /shop/db/password second-password

    example backup
    example read
    age -d -i backup.key backups/*.age | kvctl snapshot status - | cmp - logs/read
    rm -r backup.key backups
}
twice scenario
