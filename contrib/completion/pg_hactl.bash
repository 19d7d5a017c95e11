# SPDX-License-Identifier: PostgreSQL
#
# Completion for bash: subcommands, options and the names of members.  It reads them from pg_hactl itself, so it fits every
# version.  To use it: source this file, or copy it as /usr/share/bash-completion/completions/pg_hactl.

_pg_hactl() {
    local command=$1 word=$2 before=$3 words=
    # The subcommand typed so far, such as "config show ": the leading words with which a line of the overview begins.
    local overview typed='' next
    overview=$("$command" --help 2>/dev/null)
    for next in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
        [[ $next =~ ^[a-z][a-z-]*$ && $overview = *"  pg_hactl $typed$next "* ]] || break
        typed+="$next "
    done
    if [[ $word != -* && "${COMP_WORDS[*]:1:COMP_CWORD-1}" = "${typed% }" ]]; then
        words=$(sed -nE "s/^  pg_hactl $typed([a-z][a-z-]*) .*/\1/p" <<<"$overview" | uniq)
    fi
    if [[ $before = --to || (${COMP_WORDS[1]} =~ ^(remove|fence|unfence)$ && $word != -*) ]]; then
        words=$("$command" status --json 2>/dev/null | grep -oE '"name": ?"[^"]+"' | cut -d '"' -f 4 | sort -u)
    elif [[ $word = -* ]]; then
        # shellcheck disable=SC2086 # $typed can have several words
        words=$("$command" $typed --help 2>/dev/null | grep -oE '^  (-[a-zA-Z] \[ )?--[a-z-]+' | grep -oE -e '--[a-z-]+')
    fi
    mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
}
complete -o default -F _pg_hactl pg_hactl
