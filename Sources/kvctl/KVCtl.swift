import ArgumentParser
import MartletClientCommand

/// The root command.
struct KVCtl: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kvctl",
        abstract: "Command-line client for Martlet and other etcd v3 servers.",
        discussion: """
            Flags and output follow etcdctl, but a write that looks like a mistake is refused. Run \
            `kvctl COMMAND -h` for examples, `kvctl help COMMAND` for details, and `kvctl help \
            options` for the options of every command. Select servers with --endpoints, \
            MARTLET_ENDPOINTS or ETCDCTL_ENDPOINTS.

            With -w json, every command prints one JSON document on stdout, or one per line if it \
            streams. Notes and errors go to stderr. A command that kvctl runs keeps its own output. \
            -w fields applies to keys, leases, member list, endpoint status and endpoint hashkv.

            Tab completes commands, flags, keys, leases, applications and members. An installed \
            kvctl needs no setup. Otherwise save the script, and source it in ~/.bashrc, or with \
            "zsh" in ~/.zshrc after compinit:
              kvctl --generate-completion-script bash > ~/.kvctl-completion

            \(ExitStatus.help)
            """,
        version: VersionCommand.text,
        groupedSubcommands: [
            CommandGroup(
                name: "KEYS",
                subcommands: [
                    GetCommand.self, PutCommand.self, DeleteCommand.self, TxnCommand.self,
                    WatchCommand.self, RunCommand.self, LeaseCommand.self, LockCommand.self,
                    LocksCommand.self, ElectCommand.self,
                ]),
            CommandGroup(
                name: "CHANGES",
                subcommands: [
                    HistoryCommand.self, DiffCommand.self, BlameCommand.self, UndoCommand.self,
                    RollbackCommand.self,
                    ConfirmCommand.self, RulesCommand.self, RolloutCommand.self,
                    ReadersCommand.self,
                ]),
            CommandGroup(
                name: "KEY HIERARCHY",
                subcommands: [
                    ListCommand.self, TreeCommand.self, EditCommand.self, ImportCommand.self,
                    ExportCommand.self,
                ]),
            CommandGroup(name: "SERVICES", subcommands: [ServiceCommand.self]),
            CommandGroup(
                name: "CLUSTER",
                subcommands: [
                    EndpointCommand.self, MemberCommand.self, MoveLeaderCommand.self,
                    CompactionCommand.self, AlarmCommand.self, SnapshotCommand.self,
                    SpaceCommand.self, DoctorCommand.self, TopCommand.self, VersionCommand.self,
                ]),
            CommandGroup(
                name: "SECURITY",
                subcommands: [
                    TLSCommand.self, UserCommand.self, RoleCommand.self, AuthCommand.self,
                ]),
        ])
}

/// The output of `kvctl` without arguments.
enum Examples {
    static let text = """
        kvctl is the command-line client for Martlet. Examples:

          kvctl put greeting hello                        write a key
          kvctl get greeting                              read it
          kvctl get --prefix config/ -w table             read a key prefix
          kvctl tree                                      show all keys as a tree
          kvctl edit config/app.yaml                      edit a value
          kvctl import ./config --prefix config/          import a directory, showing the diff first
          kvctl undo                                      revert the latest manual change
          kvctl rollback config --to 10m                  revert the last ten minutes of changes
          kvctl watch config/ --prefix                    stream changes
          kvctl watch config/ --prefix -- ./reload.sh     run a command now and on every change
          kvctl run config/ -- ./server                   run a program with its configuration
          kvctl lease run --ttl 10s --put /services/web/1=10.0.0.1:80 -- ./server
                                                          register a service while it runs
          kvctl service list                              list services and their health
          kvctl lock backups/nightly -- ./backup.sh       run a command under a distributed lock
          kvctl doctor                                    diagnose problems and suggest fixes
          kvctl top                                       show which clients cause the load

        kvctl --help lists all commands and exit codes, and kvctl help options the global flags.

        """
}
