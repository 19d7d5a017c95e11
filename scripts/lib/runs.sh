# shellcheck shell=bash
# SPDX-License-Identifier: PostgreSQL
#
# What scripts/bench and scripts/soak share: the command line, the build, the scratch directory and its removal.
# Each of them has a function run_NAME for each name. A run must never touch an installed cluster.
# shellcheck disable=SC2031  # lib.sh changes root and build only in a subshell that builds a release

# shellcheck source=scripts/lib/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

figures=$build/bench
declare -A opt=()   # the value of each option: "yes" for a flag, and words for an option that is repeated
declare -A given=() # the options that the command line has
declare -A placeholder=() description=()
arguments=() # for the driver program
keep=        # if set, the scratch directory stays after a success too

# main LIST ARGUMENT...: LIST has a line for each name, with its summary.
main() {
    local list=$1
    name=${2:---help}
    command_line=("${@:3}")
    if [[ $name = --help || $name = -h ]]; then
        say "Usage: scripts/${0##*/} NAME [OPTION]..." "$list" \
            "NAME --help shows the options. As root, a run installs the packages that it lacks." \
            "Exit status: 0 success, 1 the run has failed, 2 invalid command line or missing package."
        return
    fi
    [[ $name =~ ^[a-z-]+$ && $list = *$'\n'"  $name  "* ]] || die 2 "there is no \"$name\"; there are:$list"
    "run_${name//-/_}"
}

# ---- options --------------------------------------------------------------------------------------

# options [PORT COUNT] <HELP: parses the command line by the help text, so that the two cannot differ.
# An option is a line "  --name PLACEHOLDER  description", which may continue on lines that are indented further.
#   placeholder  none: a flag; N: a number above 0; LOW-HIGH: a number in this range; MINUTES: a decimal number;
#                DIR, FILE: a path; with "..." at its end, the option may be repeated
#   description  "{a, b}" lists the valid values; "(default: WORD)" sets one, and "(default: all)" all of them
# A run that starts servers names its default port and how many ports it uses, and gets --port and --dir.
options() {
    local help line option default='\(default: ([^ ]+)\)'
    help=$(cat)
    [ $# = 0 ] || help+="
  --port 1024-65000  first of $2 ports on 127.0.0.1 (default: $1)
  --dir DIR          scratch directory (default: ${TMPDIR:-/tmp}/pg_ha-${0##*/}-$name-$(id -un))"
    while IFS= read -r line; do
        if [[ $line =~ ^\ \ --([a-z-]+)\ ?([^ ]*)(.*) ]]; then
            option=${BASH_REMATCH[1]}
            placeholder[$option]=${BASH_REMATCH[2]} description[$option]=${BASH_REMATCH[3]}
        elif [[ -n ${option:-} && $line = '   '* ]]; then
            description[$option]+=$line
        fi
    done <<<"$help"
    parse_command_line "$help" "${command_line[@]}"
    for option in "${!placeholder[@]}"; do
        [[ -v opt[$option] ]] || opt[$option]=
        [[ -z ${opt[$option]} && ${description[$option]} =~ $default ]] || continue
        opt[$option]=${BASH_REMATCH[1]}
        [ "${opt[$option]}" != all ] || opt[$option]=$(choices "$option")
    done
    [ $# = 0 ] || dir=$(realpath -ms "${opt[dir]:-${TMPDIR:-/tmp}/pg_ha-${0##*/}-$name-$(id -un)}")
}

choices() { sed -nE 's/.*\{(.*)\}.*/\1/; T; s/, +/ /gp; t; p' <<<"${description[$1]}"; }

parse_command_line() {
    local help=$1 option value
    while shift && [ $# -gt 0 ]; do
        if [[ $1 = --help || $1 = -h ]]; then
            say "Usage: scripts/${0##*/} $name [OPTION]..." "" "$help"
            exit 0
        fi
        option=${1#--} value=yes
        [[ $1 =~ ^--[a-z-]+$ && -v placeholder[$option] ]] ||
            die 2 "$name has no option \"$1\"; see scripts/${0##*/} $name --help"
        if [ -n "${placeholder[$option]}" ]; then
            [[ -n ${2:-} && $2 != --* ]] || die 2 "$1 needs a value"
            shift
            check_value "$option" "$1"
            value=$1
        fi
        case ${placeholder[$option]} in
            *...) value=${opt[$option]:+${opt[$option]} }$value ;;
            DIR | FILE) value=$(realpath -ms -- "$value") ;;
        esac
        opt[$option]=$value given[$option]=yes
    done
}

check_value() {
    local kind=${placeholder[$1]} value=$2 valid number='^(0|[1-9][0-9]{0,11})$'
    valid=$(choices "$1")
    if [ -n "$valid" ]; then
        [[ $value != *' '* && " $valid " = *" $value "* ]] || die 2 "--$1 is one of: $valid; not \"$value\""
    elif [ "$kind" = N ]; then
        [[ $value =~ $number && $value != 0 ]] || die 2 "--$1 needs a number above 0, not \"$value\""
    elif [ "$kind" = MINUTES ]; then
        [[ $value =~ ^[0-9]+(\.[0-9]+)?$ && $value = *[1-9]* ]] || die 2 "--$1 needs a number above 0, not \"$value\""
    elif [[ $kind = [0-9]*-* ]] && ! [[ $value =~ $number && $value -ge ${kind%-*} && $value -le ${kind#*-} ]]; then
        die 2 "--$1 needs a number from ${kind/-/ to }, not \"$value\""
    fi
}

# has OPTION WORD: whether the word is among the values of a repeated option.
has() { [[ " ${opt[$1]} " = *" $2 "* ]]; }

is_given() { [[ -v given[$1] ]]; }

# forward OPTION...: appends those that have a value to the arguments of the driver program.
forward() {
    local option value
    for option; do
        [ -n "${opt[$option]}" ] || continue
        case ${placeholder[$option]} in
            '') arguments+=("--$option") ;;
            *...) for value in ${opt[$option]}; do arguments+=("--$option" "$value"); done ;;
            *) arguments+=("--$option" "${opt[$option]}") ;;
        esac
    done
}

# ---- build, stage and clean up --------------------------------------------------------------------

build_module() { run_logged "$1" make_module "$1" || die 1 "the build failed"; }

# prepare [TARGET]...: builds pg_ha and these CMake targets, and stages PostgreSQL in $dir/stage. With --planted, the
# staged module has these injected bugs.
prepare() {
    need_postgres
    say "building" >&2
    build_targets ledger ask "$@" || die 1 "the build failed"
    if [ -n "${opt[planted]:-}" ]; then
        build_module planted-module
        export PG_HA_PLANTED_BUG=${opt[planted]}
    fi
    work_directory "$dir"
    trap finish EXIT
    trap 'exit 130' INT TERM HUP
    stage_postgres "$dir/stage" "${opt[planted]:+$build/planted/pg_ha.so}"
    [ -n "$keep" ] || rm -rf "$dir/run"
    rm -rf "$dir"/{tree,out,driver.log}
    install -d -o "$(server_user)" "$dir"/{run,out}
    mkdir -p "$figures" "$dir/tree"
    # The servers' user may be unable to read this clone.
    (cd "$root" && cp -r --parents README.md contrib docs test t/lib/peers "$dir/tree")
    chmod -R a+rX "$dir/tree"
    export PG_HA_BINDIR=$dir/stage$pg_bindir PG_HA_TMP=$dir/run PG_HA_TREE=$dir/tree PG_HA_PORT=${opt[port]}
}

# prepare_upgrade: as prepare, for the versions --from and --to. With --postgis, both have that extension.
prepare_upgrade() {
    [ "${opt[from]}" -lt "${opt[to]}" ] || die 2 "--from must be a version before --to"
    export PG_HA_POSTGIS=${opt[postgis]:-}
    packages+=(pgbackrest patchelf)
    add_postgis "${opt[from]}" "${opt[to]}"
    postgres=${opt[from]}
    prepare router witness
    stage_postgres "$dir/stage-old"
    export PG_HA_OLD_BINDIR=$dir/stage-old$pg_bindir
    postgres=${opt[to]}
    prepare
    [ -z "$pg_origin" ] || take_newer_pgbackrest >&2 || die 2 "there is no pgBackRest for PostgreSQL $pg_version"
}

# take_peer FILE [PACKAGE]: the benchmarks compare with the programs of Debian 13. Call these functions after prepare.
take_peer() {
    packages+=(patchelf)
    need_packages
    take_program trixie "$@" || die 2 "could not get ${1##*/} from Debian 13"
}

take_pgbouncer() { take_peer /usr/sbin/pgbouncer; }

# Patroni is pure Python. It runs with this system's interpreter, libraries and etcd.
take_patroni() {
    local prefix=$dir/patroni-trixie
    need_patroni
    run_logged patroni unpack_from_debian trixie "$prefix" download patroni ||
        die 2 "could not get patroni from Debian 13"
    export PATH=$prefix/usr/bin:$PATH PYTHONPATH=$prefix/usr/lib/python3/dist-packages
}

# allow_clients OPTION: the router reserves two open files for each client.
allow_clients() {
    local files=$((2 * opt[$1] + 1000))
    ulimit -Sn "$files" || die 2 "the run needs $files open files; raise the hard limit, or lower --$1"
}

# stage_earlier COMMIT: a release for a benchmark to compare with.
stage_earlier() {
    grep -q '^CMAKE_BUILD_TYPE:STRING=\(RelWithDebInfo\)\?$' "$build/CMakeCache.txt" ||
        die 2 "both releases must be optimized alike; run: cmake -DCMAKE_BUILD_TYPE=RelWithDebInfo $build"
    stage_release "$1" "$dir/stage-earlier" optimized || exit
    export PG_HA_EARLIER_BINDIR=$dir/stage-earlier$pg_bindir
}

finish() {
    local status=$?
    if [[ $status = 0 && -z $keep ]]; then
        rm -rf "$dir"
        return
    fi
    [[ $status = 0 || ! -s $dir/driver.log ]] || show_log "$dir/driver.log"
    say "the files of this run are in $dir" >&2
    exit $((status == 0 || status == 2 || status == 130 ? status : 1))
}

# For a run on the hosts of t/lib/hosts/PgHaPatroniSite.pm, which has the option --dir.
prepare_patroni_hosts() {
    [ "$(id -u)" = 0 ] || die 2 "only root can boot the hosts"
    dir=${opt[dir]} opt[port]=26000
    packages+=(systemd patroni python3-etcd etcd-server haproxy socat pgbouncer pgbackrest sudo curl iputils-arping)
    prepare cli rejoin witness
    run_logged patroni take_patroni_site || die 2 "could not get Patroni and vip-manager"
    export PG_HA_PATRONIS=$tools
}

# drive PROGRAM [ARGUMENT]...: runs this Perl program of test/, with the forwarded options last.
drive() { perl "$root/test/$1.pl" "${@:2}" "${arguments[@]}" || return 1; }

# The same for a program whose standard error is worth reading only after a failure.
drive_quietly() { drive "$@" 2>>"$dir/driver.log"; }
