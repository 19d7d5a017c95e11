# shellcheck shell=bash
# Common to scripts/demo and scripts/test: packages, build, a private PostgreSQL tree, servers.
#
# Decides where things lie and under which user servers run.  It must never touch a PostgreSQL
# cluster or a PostgreSQL directory that it did not make itself: pg_ha is not installed into the
# system, but into a private tree beside the data (see stage_postgres), so no root is needed for it
# and an installed pg_ha stays as it is.

set -euo pipefail

# shellcheck disable=SC2034  # the scripts that source this use these
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
conda=                 # the major version that comes from conda-forge, if it does
pg_origin=             # where the chosen PostgreSQL comes from, if not from this system: conda-forge, or a release of Debian
tools=/opt/pg_ha-tools # what root has unpacked from other releases of Debian; the servers' user can read it
postgres=${POSTGRES:-} # the major version that is asked for; else need_postgres chooses
build=$(realpath -m "${BUILD:-$root/build}")
logs=$build/log
is_quick= # see use_quick_build

# Enough to build the server module and the router.
server_packages=(
    g++ make cmake ninja-build perl libpq-dev libboost-dev libboost-program-options-dev libssl-dev libprotobuf-dev protobuf-compiler
    nlohmann-json3-dev libjs-dygraphs libidn-dev
)
packages=("${server_packages[@]}" libcurl4-openssl-dev libarchive-dev libabsl-dev libgtest-dev iproute2 e2fsprogs locales)

say() { printf '%s\n' "$@"; }
die() {
    local status=$1
    shift
    printf '%s: %s\n' "${0##*/}" "$*" >&2
    exit "$status"
}
now_ms() { date +%s%3N; }

# one_of WORD LIST...: or say what there is.
one_of() {
    local word=$1
    shift
    [[ " $* " = *" $word "* ]] || die 2 "there is no \"$word\"; there are: $*"
}

# ---- users ----------------------------------------------------------------------------------------

# PostgreSQL refuses to run as root; root therefore runs servers as the user of the Debian package.
server_user() {
    if [ "$(id -u)" = 0 ]; then echo postgres; else id -un; fi
}

# Replaces this shell's child by the command, under the server's user.  setpriv, unlike runuser and
# su, does not stay in between, so that $! is the postmaster itself.
exec_as_server() {
    if [ "$(id -u)" = 0 ]; then
        exec setpriv --reuid=postgres --regid=postgres --init-groups -- \
            env -u XDG_RUNTIME_DIR HOME=/var/lib/postgresql USER=postgres LOGNAME=postgres "$@"
    fi
    exec "$@"
}
as_server() { (exec_as_server "$@"); }

# ---- packages -------------------------------------------------------------------------------------

installed() { dpkg-query -W -f='${Status}' "$1" 2>/dev/null | grep -q '^install ok installed$'; }

missing_packages() {
    local package
    for package in "${packages[@]}"; do
        installed "$package" || printf '%s\n' "$package"
    done
}

# Debian creates and starts a cluster "main" when the server package is first installed.  Nobody
# asked for that one, so it is switched off for the duration of the installation.
install_server_quietly() {
    local conf=/etc/postgresql-common/createcluster.conf line='create_main_cluster = false # pg_ha: while installing'
    apt_install postgresql-common
    printf '%s\n' "$line" >>"$conf"
    local status=0
    apt_install "$@" || status=$?
    sed -i "\\|# pg_ha: while installing\$|d" "$conf"
    return "$status"
}

apt_install() { # a machine that has just started may be installing its updates
    DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 install -y -q --no-install-recommends "$@" \
        </dev/null >>"$logs/apt.log" 2>&1
}

refresh_lists() {
    mkdir -p "$logs"
    apt-get update -q >"$logs/apt.log" 2>&1 && return
    show_log "$logs/apt.log"
    die 2 "apt-get update failed"
}

need_debian() {
    command -v dpkg-query >/dev/null && return
    die 2 "this script installs and finds packages on Debian only.  Elsewhere install GCC 16, make, CMake 4.4, Ninja," \
        "PostgreSQL $oldest_postgres to $newest_postgres with its server headers, libpq, libcurl, Boost, OpenSSL 3, protobuf, libarchive," \
        "Abseil, libidn and nlohmann-json, each with its headers; then run: make && make install"
}

# Those of these packages that this release has.  apt needs a second to answer, so it is asked once.
available() { apt-cache show --no-all-versions "$@" 2>/dev/null | sed -n 's/^Package: //p'; }

# These packages are not in each release of Debian.
add_available() { mapfile -t -O ${#packages[@]} packages < <(available "$@"); }

# add_postgis MAJOR MAJOR: with PG_HA_POSTGIS, the data of an upgrade has a column and an index of that extension.
add_postgis() { [ -z "${PG_HA_POSTGIS:-}" ] || add_available postgresql-{"$1","$2"}-postgis-3{,-scripts}; }

need_packages() {
    need_debian
    local missing
    mapfile -t missing < <(missing_packages)
    [ ${#missing[@]} -gt 0 ] || return 0
    if [ "$(id -u)" != 0 ]; then
        printf '%s\n' "${0##*/}: these packages are missing: ${missing[*]}" \
            "Install them as root, then run this again:" \
            "    apt-get update && apt-get install --no-install-recommends ${missing[*]}" >&2
        exit 2
    fi
    say "      installing ${#missing[@]} packages: ${missing[*]}"
    refresh_lists
    local install=apt_install
    [[ " ${missing[*]} " != *" postgresql-"[0-9]* ]] || install=install_server_quietly
    if ! "$install" "${missing[@]}"; then
        show_log "$logs/apt.log"
        die 2 "could not install the packages"
    fi
}

# Debian starts etcd when it installs it; nobody asked for that one.
need_patroni() {
    local was_there=1
    packages+=(patroni python3-etcd etcd-server)
    installed etcd-server || was_there=0
    need_packages
    [ $was_there = 1 ] || ! installed etcd-server || [ ! -d /run/systemd/system ] || systemctl disable --now etcd >>"$logs/apt.log" 2>&1
}

# need_daemons PACKAGE...: packages with a service of the same name. Debian starts it, so a new one is stopped again.
need_daemons() {
    local package new=()
    for package; do installed "$package" || new+=("$package"); done
    packages+=("$@")
    need_packages
    for package in "${new[@]}"; do
        if [ -d /run/systemd/system ]; then
            systemctl disable --now "$package"
        else
            invoke-rc.d "$package" stop && update-rc.d "$package" disable
        fi >>"$logs/apt.log" 2>&1 || die 2 "could not stop the service $package; see $logs/apt.log"
    done
}

# may_lack PROGRAM: its tests report that they are skipped.  Continuous integration must run them.
may_lack() { [ -z "${CI:-}" ] || die 1 "could not get $1, whose tests must not be skipped in continuous integration"; }

# take_patroni_site: unpacks what t/lib/hosts/PgHaPatroniSite.pm needs. Patroni's packages run on the Python of either release.
take_patroni_site() {
    [ -d $tools/patroni-3/etc ] || unpack_from_debian bookworm $tools/patroni-3 download patroni vip-manager || return 1
    [ -d $tools/patroni-4/etc ] || unpack_from_debian trixie $tools/patroni-4 download patroni || return 1
    export PG_HA_PATRONIS=$tools
}

# Copies node-postgres from npm to $dir.  Debian's needs Debian's node.
take_node_postgres() {
    command -v npm >/dev/null || return 0
    [ -d "$build/node/node_modules/pg" ] || timeout 120 npm install --no-audit --no-fund --prefix "$build/node" pg || return 1
    cp -r "$build/node" "$dir/"
    export NODE_PATH=$dir/node/node_modules
}

# unpack_from_debian RELEASE DIRECTORY ARGUMENT...: unpacks what this apt-get command downloads from another release of
# Debian. It installs nothing, and the system's lists of packages stay as they are.
unpack_from_debian() {
    local here mirror release kind=deb status=0
    [ "$3" != source ] || kind=deb-src
    here=$(mktemp -d)
    mirror=$(env -u APT_CONFIG apt-get indextargets --format "\$(REPO_URI)" 'Label: Debian' | sed -n 1p)
    local get=(timeout 300 apt-get -q -y -o Dir::Etc::sourcelist="$here/sources" -o Dir::Etc::sourceparts=/dev/null
        -o Dir::Etc::preferences="$here/preferences"
        -o Dir::State="$here" -o Dir::State::status=/dev/null -o Dir::Cache="$here/cache" -o Acquire::Check-Valid-Until=false)
    mkdir -p "$here/lists/partial" "$here/cache/archives/partial" "$2"
    for release in ${1/#experimental/experimental sid}; do # experimental only adds to sid
        echo "$kind [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $release main"
    done >"$here/sources"
    say 'Package: src:postgresql-*' 'Pin: release a=experimental' 'Pin-Priority: 500' >"$here/preferences" # all else is sid's
    (cd "$here" && chmod -R a+rwX . && "${get[@]}" update && "${get[@]}" "${@:3}" &&
        find . -name '*.deb' -print0 | xargs -0 -I{} dpkg -x {} "$2" &&
        find . -name '*.orig.tar.?z' -print0 | xargs -0 -I{} tar -xf {} -C "$2" --strip-components=1) || status=1
    rm -rf "$here"
    return $status
}

# check_patroni is a package from Debian 13 on, a script that runs on 12 as well.  There it is unpacked into a directory of its own. Where that
# fails, its scene says that it is skipped.
need_check_patroni() {
    [[ " ${packages[*]} " != *" check-patroni "* ]] || return 0
    packages+=(python3-attr python3-click python3-nagiosplugin python3-requests)
    [ ! -x $tools/usr/bin/check_patroni ] && [ "$(id -u)" = 0 ] || return 0
    unpack_from_debian trixie $tools download check-patroni >"$logs/check-patroni.log" 2>&1 && return
    say "      check_patroni could not be fetched; see $logs/check-patroni.log"
    may_lack check_patroni
}

# use_own_libraries PREFIX PROGRAM: the program runs with the C library and the other libraries that are unpacked in PREFIX.
use_own_libraries() {
    local libraries loader
    libraries=$1/usr/lib/$(gcc -print-multiarch)
    loader=$(patchelf --print-interpreter "$2") &&
        patchelf --set-interpreter "$libraries/${loader##*/}" --force-rpath --set-rpath "$libraries" "$2"
}

# take_program RELEASE FILE [PACKAGE]: puts this program of that release of Debian first in PATH, with its own libraries in
# $dir. By default, its package has the same name.
take_program() {
    local program=${2##*/}
    local prefix=$dir/$program-$1
    if [ ! -x "$prefix/path/$program" ]; then
        rm -rf "$prefix"
        run_logged "$program" unpack_from_debian "$1" "$prefix" install --download-only --no-install-recommends "${3:-$program}" &&
            use_own_libraries "$prefix" "$prefix$2" &&
            install -D "$prefix$2" "$prefix/path/$program" || return 1
    fi
    export PATH=$prefix/path:$PATH
}

# Compiles Debian's source of wal2json for the chosen PostgreSQL. Debian's binary needs a newer C library than that of
# Debian 12, on which conda-forge's server runs.
take_wal2json() {
    local prefix=$dir/wal2json-$pg_version config=$pg_bindir/pg_config
    [ -e "$prefix/wal2json.c" ] || unpack_from_debian trixie "$prefix" source --download-only wal2json || return 1
    cc -w -O1 -fPIC -shared -I"$("$config" --includedir-server)" -I"$("$config" --includedir)" \
        -o "$prefix/wal2json.so" "$prefix/wal2json.c" && chmod -R a+rX "$prefix" || return 1
    export PG_HA_WAL2JSON=$prefix
}

take_pgbackrest() { take_program "$1" /usr/bin/pgbackrest && pgbackrest version; }

# For a PostgreSQL that is not this system's. Debian 12's pgBackRest ends with PostgreSQL 15, and Debian 13's with 18.
take_newer_pgbackrest() { if [ "$pg_version" -le 18 ]; then take_pgbackrest trixie; else take_pgbackrest sid; fi; }

# ---- which PostgreSQL -----------------------------------------------------------------------------

oldest_postgres=15
newest_postgres=19
declare -A debian_release_of=([17]=trixie [18]=sid [19]=experimental)

# The major versions that pg_ha knows, rising, of those whose servers' packages are named on standard input.
known_majors() {
    local major
    sed -nE 's/^postgresql-([0-9]+)( .*)?$/\1/p' | sort -n | while read -r major; do
        [ "$major" -lt $oldest_postgres ] || [ "$major" -gt $newest_postgres ] || echo "$major"
    done
}
installed_majors() { dpkg-query -W -f='${db:Status-Abbrev}${Package}\n' 'postgresql-*' 2>/dev/null | sed -n 's/^ii *//p' | known_majors; }
available_majors() { apt-cache search --names-only '^postgresql-[0-9]+$' | known_majors; }

# A version that Debian does not have comes from conda-forge, where micromamba is installed.
conda_postgres() { [ -z "$conda" ] || micromamba create -y -q -p "$1" -c conda-forge --override-channels "postgresql=$conda" "${@:2}" >>"$logs/conda.log" 2>&1; }
take_from_conda() {
    conda=$1 pg_origin=conda-forge
    pg_bindir=$build/postgresql-$conda/bin
    mkdir -p "$logs"
    [ -x "$pg_bindir/postgres" ] || conda_postgres "${pg_bindir%/bin}" || {
        show_log "$logs/conda.log"
        die 2 "conda-forge gave no PostgreSQL $conda"
    }
    : >"${pg_bindir%/bin}/include/xlocale.h" # of the old C library that it was built with; locale.h has it all since
    packages+=(postgresql-common) # brings the user postgres
}

# unpack_postgres RELEASE PREFIX: the server, its programs and its headers. The headers' package would bring a compiler along.
unpack_postgres() {
    local program
    rm -rf "$2"
    unpack_from_debian "$1" "$2" install --download-only --no-install-recommends "postgresql-$pg_version" &&
        unpack_from_debian "$1" "$2" download "postgresql-server-dev-$pg_version" libpq-dev || return 1
    while read -r program; do
        ! patchelf --print-interpreter "$program" &>/dev/null || use_own_libraries "$2" "$program" || return 1
    done < <(find "$2/usr/lib/postgresql" -type f -perm -u+x)
    # Debian 12's C library does not declare strlcpy() and strlcat(), so PostgreSQL's headers must.
    grep -qw strlcpy /usr/include/string.h ||
        sed -i -E 's/^(#define HAVE_DECL_STRLC(PY|AT)) 1/\1 0/' "$2/usr/include/postgresql/$pg_version/server/pg_config.h"
    chmod -R a+rX "$2" && : >"$2/complete"
}

# The server of another release of Debian runs with that release's libraries, so that only the module is compiled for it.
take_from_debian() {
    local prefix=$build/postgresql-$pg_version-$1
    [ "$(id -u)" != 0 ] || prefix=$tools/${prefix##*/}
    pg_origin=$1
    pg_bindir=$prefix/usr/lib/postgresql/$pg_version/bin
    packages+=(postgresql-common patchelf) # the first brings the user postgres
    need_packages
    [ -e "$prefix/complete" ] || run_logged "postgresql-$pg_version" unpack_postgres "$1" "$prefix" ||
        die 2 "Debian $1 gave no PostgreSQL $pg_version"
}

# need_postgres [without-headers]: the version that was asked for, or the newest that is installed, or the newest that apt has;
# and all packages.
# shellcheck disable=SC2120
need_postgres() {
    need_debian
    local available release
    conda='' pg_origin=''
    available=$(available_majors)
    if [ -z "$available" ] && [ "$(id -u)" = 0 ]; then
        refresh_lists # a new container has none
        available=$(available_majors)
    fi
    [ -n "$available" ] ||
        die 2 "apt knows no PostgreSQL from $oldest_postgres to $newest_postgres; try apt-get update, or see https://apt.postgresql.org"
    pg_version=${postgres:-$(installed_majors | tail -n 1)}
    pg_version=${pg_version:-$(tail -n 1 <<<"$available")}
    release=${debian_release_of[$pg_version]:-}
    if grep -qx "$pg_version" <<<"$available"; then
        pg_bindir=/usr/lib/postgresql/$pg_version/bin
        packages+=("postgresql-$pg_version")
        [ $# = 1 ] || packages+=("postgresql-server-dev-$pg_version")
    elif [[ $release != experimental && -n $(known_majors <<<"postgresql-$pg_version") ]] && command -v micromamba >/dev/null; then
        take_from_conda "$pg_version" # which has only released versions
    elif [ -n "$release" ]; then
        take_from_debian "$release"
    else
        die 2 "there is no PostgreSQL $pg_version here that pg_ha works with; there is: ${available//$'\n'/, }"
    fi
    export PATH=$pg_bindir:$PATH # of several pg_config this one
    need_packages
}

# Unpacks PostgreSQL's tests once, and prints their directory. apt gets source lists of its own, so the system's stay as
# they are. If the archive lacks the source of the installed version, another minor version serves.
postgres_tests() {
    local package=postgresql-$pg_version apt=$build/apt-source version tests
    [ -z "$pg_origin" ] || die 2 "this system has no source package of PostgreSQL $pg_version"
    version=$(dpkg-query -W -f='${source:Version}' "$package")
    tests=$build/tests-for-$package-$version
    [ ! -d "$tests" ] || { say "$tests"; return; }
    packages+=(bzip2 dpkg-dev)
    need_packages >&2
    say "downloading the source of $package" >&2
    rm -rf "$apt"
    mkdir -p "$apt/lists/partial" "$apt/cache" "$apt/tree"
    apt-cache madison "$package" | sed -nE 's,.*[|] +([^ ]+) ([^ ]+)/([^ /]+) .*Packages$,deb-src \1 \2 \3,p' |
        sort -u >"$apt/sources.list"
    local get=(env -C "$apt" apt-get -q -o "Dir::Etc::sourcelist=$apt/sources.list" -o Dir::Etc::sourceparts=/dev/null
        -o "Dir::State::lists=$apt/lists" -o "Dir::Cache=$apt/cache")
    run_logged apt-source "${get[@]}" update || die 2 "apt-get update failed for the source packages"
    for version in "$version" $(apt-cache madison "$package" | cut -d '|' -f 2); do
        "${get[@]}" source --download-only "$package=$version" >>"$logs/apt-source.log" 2>&1 || continue
        tar -xf "$apt"/*.orig.tar.bz2 -C "$apt/tree" --strip-components=1 \
            --wildcards --no-wildcards-match-slash '*/configure.ac' '*/src/test/'{regress,isolation} || return 1
        mv "$apt/tree" "$tests"
        rm -rf "$apt"
        say "$tests"
        return
    done
    die 2 "apt has no source of $package; see $logs/apt-source.log"
}

show_log() {
    say "----- last lines of $1" >&2
    tail -n "${2:-40}" "$1" >&2
    say "-----" >&2
}

# ---- build ----------------------------------------------------------------------------------------

jobs_for_build() {
    # About 1 GB per compiler; the Boost and protobuf files are the hungry ones.
    local cores memory
    cores=$(nproc)
    memory=$(awk '/MemAvailable/ {print int($2 / 1000000)}' /proc/meminfo)
    [ "$memory" -ge 1 ] || memory=1
    echo $((cores < memory ? cores : memory))
}

# report_progress LABEL LOG: reports the elapsed time and the log's last count, such as Ninja's "[49/100]", until the
# process is killed.  A terminal gets one line that changes each second.  A file gets a new line every 15 s, and after
# five minutes every minute.
report_progress() {
    local begun=$SECONDS next=15 count line
    while sleep 1 >/dev/null 2>&1 && kill -0 $$ 2>/dev/null; do
        [ -t 1 ] || [ $((SECONDS - begun)) -ge "$next" ] || continue
        count=$(tail -n 10 "$2" | sed -nE 's,^ *\[?([0-9]+)/([0-9]+)\]? .*,\1 of \2,p' | tail -n 1)
        line="$1 $((SECONDS - begun)) s${count:+, $count}"
        if [ -t 1 ]; then printf '\r%s\e[K' "$line"; else say "$line"; fi
        next=$((next + (next < 300 ? 15 : 60)))
    done
}

# with_progress LABEL LOG COMMAND...: the command's output goes to the log, and its progress to standard error.
with_progress() {
    local status=0 reporter
    : >"$2"
    report_progress "$1" "$2" >&2 &
    reporter=$!
    "${@:3}" >"$2" 2>&1 || status=$?
    kill $reporter 2>/dev/null && wait $reporter 2>/dev/null || true
    [ ! -t 2 ] || printf '\r\e[K' >&2
    return $status
}

# run_logged NAME COMMAND...: output goes to a log file, shown when the command fails.
run_logged() {
    local name=$1 status=0
    shift
    mkdir -p "$logs"
    with_progress "      $name ..." "$logs/$name.log" "$@" || status=$?
    [ "$status" = 0 ] || show_log "$logs/$name.log"
    return "$status"
}

# Warnings are errors with GCC 16, and always in continuous integration.  Newer compilers find new things.
# No warning ends the build of a newcomer's first commands.
warnings_are_errors() { [ -z "$is_quick" ] && { [ -n "${CI:-}" ] || [ "$(g++ -dumpversion | cut -d . -f 1)" = 16 ]; }; }

# The demo and the basic tier share a build without optimization, which compiles in half the time.  It has a directory
# of its own, also for pg_ha.so, so that nothing that installs, packages or measures pg_ha finds its objects.
use_quick_build() { build=$build/quick is_quick=yes; }

module_file() { if [ -n "$is_quick" ]; then echo "$build/pg_ha.so"; else echo "$root/pg_ha.so"; fi; }

# Clang compiles the sanitized tests and the fuzzer, with GCC's C++ library.
clang=clang++-22
clang_packages=(clang-22 libclang-rt-22-dev)
with_gcc_library() { echo "--gcc-install-dir=$(dirname "$(g++ -print-libgcc-file-name)")"; }

# configure DIRECTORY [OPTION]...
configure() {
    cmake -S "$root" -B "$@" -G Ninja ${is_quick:+-DCMAKE_BUILD_TYPE=Quick} \
        -DCMAKE_COMPILE_WARNING_AS_ERROR="$(warnings_are_errors && echo ON || echo OFF)"
}

# The compilers take less CPU time with these.
with_huge_pages() { GLIBC_TUNABLES=glibc.malloc.hugetlb=1 "$@"; }

# compile DIRECTORY TARGET...
compile() { with_huge_pages cmake --build "$1" -j "$(jobs_for_build)" --target "${@:2}"; }

# For backups to S3 and to a repository host.  Debian has no SeaweedFS, and its sshd would start as a service.
take_backup_servers() {
    local prefix=$dir/backup-servers # the servers' user may be unable to read this clone
    command -v micromamba >/dev/null || return 1
    [ -x "$prefix/bin/weed" ] || micromamba create -y -q -p "$prefix" -c conda-forge --override-channels seaweedfs openssh || return 1
    export PG_HA_WEED=$prefix/bin/weed PG_HA_SSHD=$prefix/bin/sshd
}

# make_module [TARGET]...: the server module.  Earlier releases take PostgreSQL's compiler, which may not be here.
# Objects made for another major version go first.
make_module() {
    local variable compiler compilers=()
    if [ "$(cat "$build/major" 2>/dev/null)" != "$pg_version" ]; then
        find "$root/src/server" -name '*.o' -delete # where the releases up to 1.5 have some
        rm -rf "$(module_file)" "$build/server" "$build/planted" "$build"/*_module.so "$build/older_server.so"
        echo "$pg_version" >"$build/major"
    fi
    for variable in CC=gcc CXX=g++; do
        compiler=$(sed -nE "s/^${variable%=*} = *([^ ]+).*/\1/p" "$(dirname "$("$pg_bindir/pg_config" --pgxs)")/../Makefile.global")
        command -v "$compiler" >/dev/null || compilers+=("$variable")
    done
    with_huge_pages make -C "$root" BUILD="$build" PG_CONFIG="$pg_bindir/pg_config" -j "$(jobs_for_build)" "${compilers[@]}" "$@"
}

# build_targets TARGET...: CMake targets, then the Makefile's $make_target.  Parallel runs in one tree take turns.
make_target=all
build_targets() {
    mkdir -p "$build"
    {
        flock 8 && run_logged cmake configure "$build" &&
            run_logged build compile "$build" "$@" &&
            run_logged module make_module "$make_target"
    } 8>"$build/build.lock"
}

# ---- outcomes of tests ----------------------------------------------------------------------------

# The file of outcomes.  Runs that share one, through --results, are counted and judged as one run.
outcomes=
start_results() {
    if [ -z "$outcomes" ]; then
        outcomes=$logs/results.tsv
        rm -f "$outcomes"
    fi
    touch "$outcomes"
}

# record passed|flaky|failed|skipped NAME [REASON]
record() { printf '%s\t%s\t%s\n' "$1" "$2" "${3:-}" >>"$outcomes"; }

# record_skips LOG: a check that cannot run prints "NAME skipped: REASON".
record_skips() { sed -nE 's/^(.+) skipped: (.+)/skipped\t\1\t\2/p' "$1" >>"$outcomes"; }

# run_tap NAME ARGUMENT...: scripts/lib/run-tap, with its logs in the directory tap-NAME.
# It also records the programs under test, for the table of scripts/versions.
run_tap() {
    record program PostgreSQL "$("$pg_bindir/postgres" --version | cut -d ' ' -f 3-)${conda:+ (conda-forge)}"
    record program pgBackRest "$(pgbackrest version 2>/dev/null | cut -d ' ' -f 2)"
    "$root/scripts/lib/run-tap" --logs "$logs/tap-$1" --results "$outcomes" --label "on PostgreSQL $pg_version" "${@:2}"
}

# report_results [REMARK]: prints the skips by reason, each flaky or failed test, and the counts with the remark.  A flaky
# test counts as passed.  Fails if a test has.
# shellcheck disable=SC2120
report_results() {
    awk -F '\t' -v remark="${1:+; $1}" '
        { count[$1]++ }
        $1 == "skipped" && !listed[$2, $3]++ { if (!($3 in skips)) reasons[++n] = $3; skips[$3] = skips[$3] "\n    " $2 }
        $1 == "flaky" || $1 == "failed" { trouble = trouble toupper($1) " " $2 ": " $3 "\n" }
        END {
            for (i = 1; i <= n; i++) print "Skipped (" reasons[i] "):" skips[reasons[i]]
            printf "%s%d passed, %d failed, %d skipped%s\n", trouble, count["passed"] + count["flaky"], count["failed"], count["skipped"], remark
            exit count["failed"] > 0
        }' "$outcomes"
}

# ---- earlier releases ----------------------------------------------------------------------------

declare -A commit_of=([1.0]=05fe419 [1.1]=a8de541 [1.2]=50a6f2d0 [1.3]=84465e19 [1.4]=559379e4 [1.5]=0dd1579d [1.6]=8567c1f4)
mapfile -t all_releases < <(say "${!commit_of[@]}" | sort -V)
last_release=${commit_of[${all_releases[-1]}]}

# stage_release COMMIT DIR [optimized]: builds a release once, below build/old, and stages it as this tree is staged.  If only
# the release's behavior matters, it is compiled without optimization, which is faster.
stage_release() {
    local commit tree
    commit=$(git -C "$root" rev-parse --short --verify "$1^{commit}") || die 2 "this clone does not have commit $1"
    tree=$build/old/$commit${3:+-$3}
    if [ ! -e "$tree/pg_ha.so" ]; then
        say "building $commit" >&2
        mkdir -p "$tree"
        git -C "$root" archive "$commit" | tar x -C "$tree"
    fi
    (
        root=$tree build=$tree/build is_quick=
        local targets=(rejoin cli)
        [ ! -d "$root/src/router" ] || targets+=(router)
        [ -z "${only_server:-}" ] || targets=(rejoin)
        # Each release is built as it was released, with Debian's own compilers.
        # Without optimization, its Clang is a third faster than its GCC.
        [ -n "${3:-}" ] || export CXX=clang++
        export PATH=/usr/lib/ccache:/usr/bin:$PATH CCACHE_BASEDIR=$root
        [ -n "${3:-}" ] || export CMAKE_BUILD_TYPE=None MAKEFLAGS='COPT=-O0\ -g0'
        warnings_are_errors() { false; }
        build_targets "${targets[@]}" || die 1 "the build of $commit failed"
        stage_postgres "$2"
    )
}

# ---- a private PostgreSQL tree --------------------------------------------------------------------

# stage_postgres DIR [MODULE]: a tree with the pg_ha of this build.
stage_postgres() {
    [ "$(cat "$build/major")" = "$pg_version" ] ||
        die 1 "pg_ha.so of this tree is for PostgreSQL $(cat "$build/major") by now; two versions at a time need two clones"
    stage_with "$1" copy_build "${2:-$(module_file)}"
}

copy_build() {
    local program version scripts=$root/extension
    [ -d "$scripts" ] || scripts=$root # in a release before 1.6
    cp "$1" "$stage$lib/"
    cp "$build/pg_ha_rejoin" "$stage$pg_bindir/"
    cp "$root/pg_ha.control" "$scripts"/pg_ha--*.sql "$stage$share/extension/"
    # No package has these base scripts.  With them, a test can create the extension of any earlier release.
    for version in 1.0 1.1; do
        local fixture=$root/test/releases/$version/interface.sql
        if [ -e "$fixture" ]; then cp "$fixture" "$stage$share/extension/pg_ha--$version.sql"; fi
    done
    for program in pg_ha_webhook pg_hactl pg_ha_router; do
        if [ -x "$build/$program" ]; then cp "$build/$program" "$stage$pg_bindir/"; fi
    done
    if [ -x "$build/ledger" ]; then cp "$build/ledger" "$stage$pg_bindir/pg_ha_ledger"; fi
    if [ -e "$build/wrong_clock.so" ]; then cp "$build"/{slow_flush,wrong_clock,broken_host}.so "$stage$lib/"; fi
}

# stage_with DIR COMMAND...: the command puts pg_ha's files below $stage, into $pg_bindir, $lib and $share.  PostgreSQL's own
# files follow by symbolic link, so that no copy is written through a link into an installed pg_ha.  Programs that
# look for their companions by their own path (postgres, initdb, pg_ctl, pg_basebackup) are copied:
# PostgreSQL finds its library and share directories relative to the program that runs, so
# CREATE EXTENSION and $libdir work here as they do in an installation.  DIR/bin leads to the programs.
stage_with() {
    local stage=$1 lib share locales program
    lib=$("$pg_bindir/pg_config" --pkglibdir)
    share=$("$pg_bindir/pg_config" --sharedir)
    rm -rf "$stage"
    conda_postgres "$stage${pg_bindir%/bin}" ${PG_HA_POSTGIS:+postgis} || return 1 # its programs know their directory by name: each tree is installed anew
    mkdir -p "$stage$pg_bindir" "$stage$lib" "$stage$share/extension"
    "${@:2}"
    for program in postgres initdb pg_ctl pg_basebackup pg_rewind; do
        [ -e "$stage$pg_bindir/$program" ] || cp "$pg_bindir/$program" "$stage$pg_bindir/"
    done
    link_missing "$pg_bindir" "$stage$pg_bindir"
    link_missing "$lib" "$stage$lib"
    link_missing "$share/extension" "$stage$share/extension"
    link_missing "$share" "$stage$share"
    locales=$("$pg_bindir/pg_config" --localedir) # the server looks for its translations relative to its program
    if [ ! -e "$stage$locales" ] && [ -d "$locales" ]; then mkdir -p "$stage${locales%/*}" && ln -s "$locales" "$stage$locales"; fi
    ln -s "${pg_bindir#/}" "$stage/bin"
    chmod -R a+rX "$stage"
}

link_missing() {
    local from=$1 to=$2 file missing=()
    for file in "$from"/*; do
        [ -e "$to/${file##*/}" ] || missing+=("$file")
    done
    [ ${#missing[@]} = 0 ] || ln -s -t "$to" "${missing[@]}"
}

# works_in DIR: this very script has called work_directory for it, and nobody since.
works_in() { [ "$(cat "$1/.pg_ha_scratch" 2>/dev/null)" = $$ ]; }

# work_directory DIR: make it, or accept one that an earlier run made; never take over anything else, nor what another run uses.
work_directory() {
    local dir=$1 user
    if [ -e "$dir" ] || [ -L "$dir" ]; then
        if [ ! -d "$dir" ] || [ -L "$dir" ] || [ ! -O "$dir" ] || [ ! -e "$dir/.pg_ha_scratch" ]; then
            die 2 "$dir exists and was not made by this script; choose another with --dir"
        fi
        user=$(cat "$dir/.pg_ha_scratch")
        works_in "$dir" || [ "$(cat "/proc/${user:-none}/comm" 2>/dev/null)" != bash ] ||
            die 2 "process $user works in $dir; wait for its end, or choose another with --dir"
    else
        mkdir -m 0755 "$dir" || die 2 "cannot make $dir"
    fi
    echo $$ >"$dir/.pg_ha_scratch"
    # Data directories are made by the server's user inside.
    [ "$(id -u)" != 0 ] || chown root:postgres "$dir"
    chmod 1775 "$dir"
}

# ---- servers --------------------------------------------------------------------------------------

# Process id of the postmaster that runs in data directory $1, if it is alive and really ours: the
# postmaster's working directory is its data directory.
postmaster_of() {
    local data=$1 pid
    [ -r "$data/postmaster.pid" ] || as_server test -r "$data/postmaster.pid" || return 1
    pid=$(as_server head -n 1 "$data/postmaster.pid" 2>/dev/null) || return 1
    [[ $pid =~ ^[0-9]+$ ]] || return 1
    [ "$(as_server readlink "/proc/$pid/cwd" 2>/dev/null)" = "$(readlink -f "$data")" ] || return 1
    echo "$pid"
}

# Stop what runs in a data directory: fast, then immediate, then SIGKILL.
stop_server() {
    local data=$1 pid signal tries
    for signal in INT QUIT KILL; do
        pid=$(postmaster_of "$data") || return 0
        kill -"$signal" "$pid" 2>/dev/null || return 0
        kill -CONT "$pid" 2>/dev/null || true
        for ((tries = 0; tries < 100; tries++)); do
            postmaster_of "$data" >/dev/null || return 0
            sleep 0.1
        done
    done
}

port_is_free() { ! (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }
