# shellcheck shell=bash source=/dev/null
source ./harness.sh

local_member
script server <<<'exec sleep 600'
script migrate.sh <<<'echo migrated'
script backup.sh <<<'echo ran >>backups'

scenario() {
    example ttl
    prints '"lease":' kvctl get /shop/maintenance -w json

    example script
    printed script /jobs/report/state
    fails kvctl get /jobs/report/owner

    background register
    eventually has_value /services/web/1 10.0.0.1:8080
    stop register
    fails kvctl get /services/web/1

    example lock
    printed lock migrated
    example fencing
    printed fencing SUCCESS
    has_value report/latest ready

    example cron
    # The second round runs the job again only if it is past midnight by then.
    [ "$(wc -l <backups)" = "$(kvctl get --prefix jobs/backup/ --count-only)" ]
}
twice scenario
