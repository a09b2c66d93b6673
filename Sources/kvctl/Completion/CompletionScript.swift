/// Extends the argument parser's completion scripts with names from the cluster.
///
/// The parser's own hook for this passes the names to `compgen -W`, which would run a key such as
/// `$(command)`. It also miscounts the arguments after a URL, which bash splits at its colons.
enum CompletionScript {
    /// The first argument with which the scripts call `NameCompletion`.
    static let request: String = "---names"

    /// Expands a path such as `~/bin/kvctl` or `$BIN/kvctl`, but runs no command substitution.
    private static let namesFunction: String = #"""
        _kvctl_names() {
            local program
            case $1 in *'('* | *'`'*) return 1 ;; esac
            eval "program=$1" && shift && "$program" \#(request) "$@"
        } 2>/dev/null </dev/null
        """#

    private static let bash: String = #"""
        _kvctl() {
            local names
            if ! names=$(_kvctl_names "$1" "${COMP_LINE:0:COMP_POINT}" "${COMP_LINE:COMP_POINT}" "$2"); then
                _kvctl_syntax "$@"
                return
            fi
            COMPREPLY=()
            [[ -n $names ]] || return 0
            mapfile -t COMPREPLY <<<"$names"
            compopt +o filenames 2>/dev/null
            if [[ $names == */ ]]; then compopt -o nospace 2>/dev/null; fi
        }
        """#

    private static let zsh: String = #"""
        _kvctl() {
            local output insert=$compstate[insert]
            if ! output=$(_kvctl_names "${words[1]}" "${words[1,CURRENT]}" " ${words[CURRENT+1,-1]}"); then
                _kvctl_syntax "$@" || return
                # Where an operand could stand, its description turns off the insertion of flags.
                compstate[insert]=$insert
                return 0
            fi
            local -a names=(${(f)output})
            compset -P 1 '--*='
            compadd -S '' -- ${(M)names:#*/}
            compadd -- ${names:#*/}
            return 0
        }
        """#

    /// Nil unless the text is the parser's script for bash or zsh.
    static func addingNames(to text: String) -> String? {
        for (start, function) in [("#!/bin/bash", bash), ("#compdef", zsh)]
        where text.hasPrefix(start) {
            return text.replacing(
                "\n_kvctl() {", with: "\n\(namesFunction)\n\n\(function)\n\n_kvctl_syntax() {",
                maxReplacements: 1)
        }
        return nil
    }
}
