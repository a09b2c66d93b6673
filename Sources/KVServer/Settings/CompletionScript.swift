/// Generates shell completion scripts for kvserver's flags and their values.
enum CompletionScript {
    private static let flags = FlagTable.all.filter(\.isSupported)

    /// - Parameter shell: `bash`, `zsh` or `fish`.
    static func text(for shell: String) -> String {
        switch shell {
        case "zsh": zsh
        case "fish": fish
        default: bash
        }
    }

    private static func words(_ flag: Flag) -> [String] {
        switch flag.kind {
        case .choice(let words): words
        case .toggle: ["true", "false"]
        case .text, .number, .duration, .list: []
        }
    }

    private static var bash: String {
        let names = flags.map { "--\($0.name)" } + ["--help", "--version"]
        let cases = flags.compactMap { flag in
            let words = words(flag)
            if !words.isEmpty {
                return """
                        --\(flag.name)) COMPREPLY=($(compgen -W "\(words.joined(separator: " "))" -- "$word")); return ;;
                    """
            }
            switch flag.placeholder {
            case "FILE":
                return "    --\(flag.name)) COMPREPLY=($(compgen -f -- \"$word\")); return ;;"
            case "DIRECTORY":
                return "    --\(flag.name)) COMPREPLY=($(compgen -d -- \"$word\")); return ;;"
            default: return "    --\(flag.name)) return ;;"
            }
        }
        return """
            # Completion of kvserver for bash.
            _kvserver() {
                local word=${COMP_WORDS[COMP_CWORD]} flag=${COMP_WORDS[COMP_CWORD - 1]}
                # Bash treats the = of --flag=value as a separate word.
                if [ "$word" = "=" ]; then word=""; elif [ "$flag" = "=" ]; then flag=${COMP_WORDS[COMP_CWORD - 2]}; fi
                case $flag in
            \(cases.joined(separator: "\n"))
                esac
                COMPREPLY=($(compgen -W "check \(names.joined(separator: " "))" -- "$word"))
            }
            complete -o filenames -F _kvserver kvserver

            """
    }

    private static var zsh: String {
        let options = flags.map { flag in
            let words = words(flag)
            let action =
                switch flag.placeholder {
                case "FILE": "_files"
                case "DIRECTORY": "_files -/"
                default: words.isEmpty ? " " : "(\(words.joined(separator: " ")))"
                }
            return "    '--\(flag.name)=[\(quoted(flag.explanation))]:value:\(action)' \\"
        }
        return """
            #compdef kvserver
            # Completion of kvserver for zsh.
            _arguments \\
            \(options.joined(separator: "\n"))
                '--help[list all flags]' '--version[print the version]' \\
                '1:command:((check\\:"check the settings and data directory without starting"))'

            """
    }

    /// Escapes a description for zsh, where it appears within brackets and single quotes.
    private static func quoted(_ text: String) -> String {
        text.replacing("'", with: "'\\''").replacing("[", with: "(").replacing("]", with: ")")
            .replacing(":", with: "\\:")
    }

    private static var fish: String {
        let options = flags.map { flag in
            let words = words(flag)
            let action =
                switch flag.placeholder {
                case "FILE": "-r -F"
                case "DIRECTORY": "-x -a '(__fish_complete_directories)'"
                default: words.isEmpty ? "-x" : "-x -a '\(words.joined(separator: " "))'"
                }
            let meaning = flag.explanation.replacing("\\", with: "\\\\").replacing("'", with: "\\'")
            return "complete -c kvserver -l \(flag.name) \(action) -d '\(meaning)'"
        }
        return """
            # Completion of kvserver for fish.
            complete -c kvserver -f
            complete -c kvserver -n __fish_use_subcommand -a check -d 'Check the setup without starting'
            complete -c kvserver -l help -d 'List all flags'
            complete -c kvserver -l version -d 'Print the version'
            \(options.joined(separator: "\n"))

            """
    }
}
