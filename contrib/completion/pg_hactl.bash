# SPDX-License-Identifier: PostgreSQL
#
# Completion for bash: subcommands, options and the names of members.  It reads them from pg_hactl itself, so it fits every
# version.  To use it: source this file, or copy it as /usr/share/bash-completion/completions/pg_hactl.

_pg_hactl() {
    local command=$1 word=$2 before=$3 words=
    if [ "$COMP_CWORD" = 1 ]; then
        words=$("$command" --help 2>/dev/null | sed -nE 's/^  pg_hactl ([a-z]+) .*/\1/p')
    elif [[ $before = --to || (${COMP_WORDS[1]} =~ ^(remove|fence|unfence)$ && $word != -*) ]]; then
        words=$("$command" status --json 2>/dev/null | grep -oE '"name": ?"[^"]+"' | cut -d '"' -f 4 | sort -u)
    elif [[ $word = -* ]]; then
        words=$("$command" "${COMP_WORDS[1]}" --help 2>/dev/null | grep -oE '^  (-[a-zA-Z] \[ )?--[a-z-]+' | grep -oE -e '--[a-z-]+')
    fi
    mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
}
complete -o default -F _pg_hactl pg_hactl
