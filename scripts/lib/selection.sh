# shellcheck shell=bash
# SPDX-License-Identifier: PostgreSQL
#
# Which steps and files scripts/test runs, and in which order. A file of t/ is named as in the lists there, such as
# failover/killed.pl.
# shellcheck disable=SC2154  # lib.sh sets root

long_test_seconds=20 # of CPU time

# files_in PATH...: the test files of these files, folders and lists of t/.
files_in() {
    local path
    for path; do
        case $path in
            *.txt) awk '/^[^# ]/ { print $1 }' "$root/t/$path" ;;
            *) (cd "$root/t" && find "$path" -name '*.pl') | sed 's|^\./||; s|//*|/|g' ;;
        esac
    done
}

# listed LIST [-v]: filters the files on standard input by those that t/LIST names.
listed() { grep "${@:2}" -xFf <(files_in "$1") || true; }

# Filters the files on standard input by those that have a short form (t/lib/harness/PgHaShortForm.pm).
with_short_form() { (cd "$root/t" && xargs -r grep -l '^use PgHaShortForm') || true; }

# Puts its CPU time before each file on standard input, or "inf" if t/costs.txt lacks the file.
with_costs() {
    awk 'NR == FNR { cost[$1] = $2; next } NF { print ($1 in cost ? cost[$1] : "inf"), $1 }' "$root/t/costs.txt" -
}

# An expensive file that begins late would run alone at the end.
most_expensive_first() { sort -u | with_costs | sort -s -k 1,1gr | cut -d ' ' -f 2; }

without_long_tests() { with_costs | awk -v limit=$long_test_seconds '$1 == "inf" || $1 <= limit { print $2 }'; }

# Moves the beginning of the list on standard input by the commit's hash.
rotated() {
    local files hash first
    mapfile -t files
    [ ${#files[@]} -gt 0 ] || return 0
    hash=$(git -C "$root" rev-parse HEAD 2>/dev/null) || hash=0
    first=$((16#${hash:0:8} % ${#files[@]}))
    say "${files[@]:first}" "${files[@]:0:first}"
}

upgrade_locales=(utf8 latin1 euc_jp sql_ascii icu) # of t/upgrade/regression.pl
scenes_of_each_commit=(upgrade/routed.pl upgrade/histories.pl)

# Prints this commit's turn: a further file of t/upgrade, its version and its locale, and a release with stored data.
# The scenes go round. With each round, a scene gets the next version and the next locale.
turn() {
    local commit scenes majors=(16 17 18) scene round
    commit=$(git -C "$root" rev-list --count HEAD) || return
    mapfile -t scenes < <(files_in upgrade | grep -vxFf <(say "${scenes_of_each_commit[@]}") | LC_ALL=C sort)
    scene=$((commit % ${#scenes[@]})) round=$((commit / ${#scenes[@]}))
    echo "${scenes[scene]}" "${majors[(scene + round) % ${#majors[@]}]}" \
        "${upgrade_locales[round % ${#upgrade_locales[@]}]}" "${all_releases[commit % ${#all_releases[@]}]}"
}

# releases_of FILE...: the earlier releases that these files need (t/lib/clusters/PgHaReleases.pm).
releases_of() {
    {
        [[ " $* " != *" releases/stored_data.pl "* ]] || echo "$PG_HA_STORED"
        (cd "$root/t" && sed -nE 's/^use PgHaReleases qw[(](.*)[)];/\1/p' "$@")
    } | xargs -r -n 1 | sort -uV
}

# changed_paths COMMIT: what differs from that commit, including the files that git does not track yet.
changed_paths() {
    git -C "$root" diff --name-only --no-renames "$1" -- && git -C "$root" ls-files --others --exclude-standard
}

# users_of FILE: the tests that use this file of t/lib, also through other files there.
users_of() {
    local users=$1 known=
    while [ "$users" != "$known" ]; do
        known=$users
        users=$(cd "$root" && {
            say "$known"
            grep -rlwFf <(sed -nE 's|^t/lib/[^/]+/([^.]+).*|\1|p' <<<"$known") t || true
        } | sort -u)
    done
    sed -n 's|^t/\(.*\.pl\)$|\1|p' <<<"$users"
}

listed_subjects_of() {
    awk -v path="/$1" '/^\// && index(path, $1) == 1 { for (i = 2; i <= NF; i++) print $i; exit }' \
        "$root/t/subjects.txt"
}

# subjects_of PATH...: the tests of these paths, one on each line, in the words of t/subjects.txt.
subjects_of() {
    local path
    for path; do
        case $path in
            t/lib/applications/* | t/lib/peers/*) listed_subjects_of "$path" ;;
            t/lib/*) users_of "$path" ;;
            t/*.pl) [ ! -e "$root/$path" ] || say "${path#t/}" ;;
            *) listed_subjects_of "$path" ;;
        esac
    done | sort -u
}
