import EtcdWire
import MartletClientCommand

/// The remedies that depend on how a member is run. Where no command is known, a shell comment
/// describes the step.
struct MemberControl {
    enum Action {
        case start, stop, restart, showLog
        /// Stop it, also across a reboot.
        case retire
        case editSettings
        case raiseFileLimit(UInt64)
        case upgrade(package: String)
    }

    let host: String?
    var name: String?
    /// The report of the member, or of one that is run in the same way.
    var report: MemberDetails?

    func remedy(_ action: Action, if condition: String = "") -> Remedy {
        let command: String? =
            switch report?.supervisor {
            case .systemd: Self.systemd(action)
            case .clusterScript: clusterScript(action)
            case .kubernetes: kubernetes(action)
            case .container, nil: nil
            }
        let isRemote: Bool = report?.supervisor != .kubernetes || command == nil
        return Remedy(
            command ?? "# \(description(action))", on: isRemote ? host : nil, if: condition)
    }

    private static func systemd(_ action: Action) -> String {
        let settings: String = "/etc/systemd/system/martlet.service.d"
        return switch action {
        case .start: "sudo systemctl start martlet"
        case .stop: "sudo systemctl stop martlet"
        case .restart: "sudo systemctl restart martlet"
        case .showLog: "sudo journalctl -u martlet -n 50"
        case .retire: "sudo systemctl disable --now martlet"
        case .editSettings: "sudoedit /etc/martlet/martlet.yaml && \(systemd(.restart))"
        case .upgrade(let package): "sudo apt install ./\(package)"
        case .raiseFileLimit(let limit):
            """
            sudo sh -c 'mkdir -p \(settings) && \
            printf "[Service]\\nLimitNOFILE=\(limit)\\n" >\(settings)/files.conf && \
            systemctl daemon-reload && systemctl restart martlet'
            """
        }
    }

    /// The script keeps the member `nN` in `DIR/nN`.
    private func clusterScript(_ action: Action) -> String? {
        guard let number = name.flatMap({ UInt8($0.dropFirst()) }),
            let path = report?.dataDirectory,
            let slash = path.lastIndex(of: "/")
        else { return nil }
        func command(_ verb: String) -> String {
            "Scripts/cluster.sh \(verb) \(number) --dir \(String(path[..<slash]).shellQuoted)"
        }
        return switch action {
        case .start: command("start")
        case .stop, .retire: command("stop")
        // A frozen member ignores the signal of `stop`.
        case .restart: "\(command("kill")) && \(command("start"))"
        case .showLog: command("logs")
        case .editSettings, .raiseFileLimit, .upgrade: nil
        }
    }

    /// Only if the member is named after its pod, whose name begins its host name.
    private func kubernetes(_ action: Action) -> String? {
        let labels: [String] = host?.split(separator: ".").map(String.init) ?? []
        guard let name, labels.count > 1, labels[0] == name else { return nil }
        // A pod's host name is POD.SERVICE.NAMESPACE.svc, of which the end may be omitted.
        let kubectl: String = labels.count > 2 ? "kubectl -n \(labels[2].shellQuoted)" : "kubectl"
        return switch action {
        case .start: "\(kubectl) describe pod \(name.shellQuoted)"
        case .restart: "\(kubectl) delete pod \(name.shellQuoted)"
        case .showLog: "\(kubectl) logs --tail 50 \(name.shellQuoted)"
        case .stop, .retire, .editSettings, .raiseFileLimit, .upgrade: nil
        }
    }

    private func description(_ action: Action) -> String {
        let subject: String =
            switch report?.supervisor {
            case .container: "its container"
            case .kubernetes: "its pod"
            case .systemd, .clusterScript, nil: "kvserver"
            }
        return switch action {
        case .start: "start \(subject)"
        case .stop: "stop \(subject)"
        case .restart: "restart \(subject)"
        case .showLog: "read the log of \(subject)"
        case .retire: "stop \(subject), and keep it from starting again"
        case .editSettings: "restart \(subject) with changed settings"
        case .raiseFileLimit(let limit): "restart \(subject) with an open file limit of \(limit)"
        case .upgrade: "restart \(subject) with the newer release"
        }
    }
}

extension Diagnosis {
    /// A member that does not respond is taken to be run like the others, if they all agree.
    func control(_ member: MemberState) -> MemberControl {
        MemberControl(
            host: member.host, name: member.name,
            report: member.response?.report ?? Self.commonReport(of: responding.map(\.response)))
    }

    /// One of the members' reports, if they all name the same supervisor.
    static func commonReport(of responses: [MemberResponse]) -> MemberDetails? {
        Set(responses.map(\.report.supervisor)).count == 1 ? responses[0].report : nil
    }
}
