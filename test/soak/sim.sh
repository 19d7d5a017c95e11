#!/usr/bin/env bash
# SPDX-License-Identifier: PostgreSQL
#
# Millions of simulated clusters take longer than anybody wants to wait at a time.  So they run in blocks, each block leaves a line in
# a log, and the next call goes on from there, on whatever machine.  Must never count a seed twice, nor hide on which code it ran.
# Started by scripts/soak sim, with the number of seeds, the number of threads and the log.

source "$(dirname "${BASH_SOURCE[0]}")/../../scripts/lib/lib.sh"

block=10000
wanted=$1
threads=$2
log=$3

# A seed means the same only for the same source.
code=$(cd "$root/src" && LC_ALL=C && cat {core,driver,sim}/*pp driver/wire.proto | sha256sum | cut -c 1-10)
[ -s "$log" ] || say "# day, code, first seed, seeds, virtual hours, failovers, acknowledged commits, beyond help, violations" >"$log" || die 2 "cannot write $log"

# total COLUMN [CODE]
total() { awk -v column="$1" -v code="${2:-}" '!/^#/ && (code == "" || $2 == code) { sum += $column } END { printf "%.0f", sum }' "$log"; }
next_seed() { awk '!/^#/ && $3 + $4 > first { first = $3 + $4 } END { printf "%.0f", first ? first : 1 }' "$log"; }
tell() {
    local ours="$(total 4 "$code") seeds, $(total 5 "$code") virtual hours, $(total 6 "$code") failovers, $(total 7 "$code") acknowledged commits"
    say "$(total 4) seeds, $(total 9) violations; on this code, $code: $ours, $(total 9 "$code") violations"
}

# The compiler watches some seeds first, builds for this processor, and memory comes from tcmalloc.  Each seed goes as in build/sim.
fast=$build/fast
built=$fast/$code.$(grep -m 1 -iE '^(flags|features)' /proc/cpuinfo | cksum | cut -d ' ' -f 1)
build_sim() {
    cmake -S "$root" -B "$fast" -G Ninja -DCMAKE_BUILD_TYPE=None -DCMAKE_CXX_STANDARD_LIBRARIES=-l:libtcmalloc_minimal.so.4 \
        -DCMAKE_CXX_FLAGS="-O3 -flto=auto -march=native -ffp-contract=off -fno-plt -fno-semantic-interposition $1" &&
        cmake --build "$fast" -j "$(jobs_for_build)" --target sim
}
build_fast() {
    rm -rf "$fast"
    build_sim -fprofile-generate && { "$fast/sim" --seeds 300 --threads 1 || true; } && # what it finds, the blocks find, too
        build_sim "-fprofile-use -Wno-missing-profile" && touch "$built"
}

one_block() {
    local first count status=0 said=$fast/block.out
    first=$(next_seed)
    count=$((wanted - $(total 4) < block ? wanted - $(total 4) : block))
    "$fast/sim" --keep-going --first-seed "$first" --seeds $count --threads "$threads" >"$said" 2>"$fast/block.err" || status=$?
    grep -h '^sim: signal' "$fast/block.err" >>"$said" || true
    if grep -q "^seeds $count, " "$said"; then
        tr -d , <"$said" | awk -v begin="$(date +%F) $code $first" '/^clusters that/ { helpless = $(NF - 2) }
            /^seeds / { print begin, $2, $5, $9, $11, helpless, $13 }' >>"$log"
    elif grep -q '^sim: signal' "$said"; then
        say "$(date +%F) $code $first 0 0 0 0 0 1" >>"$log"
    else
        die 1 "the block from seed $first on was cut off, and does not count"
    fi
    sed -nE 's/^(seed [0-9]+: |sim: signal)/# &/p' "$said" >>"$log"
    [ $status = 0 ] || { cat "$said"; tell; exit 1; }
}

twice=$(awk '!/^#/ && $4 > 0 { if ($3 < end) print $3; end = $3 + $4 }' <(sort -s -n -k 3 "$log"))
[ -z "$twice" ] || die 2 "$log has these seeds twice, as after a merge; remove one of the lines that begin with: ${twice//$'\n'/ }"
if [ "$(total 4)" -lt "$wanted" ]; then
    packages+=(libtcmalloc-minimal4)
    need_packages
    mkdir -p "$build"
    exec 9>"$fast.lock"
    flock -n 9 || die 2 "another run works in $fast; wait for its end"
    [ -e "$built" ] || { say "building (about 2 min)"; run_logged soak-sim build_fast || die 1 "the build failed"; }
    while [ "$(total 4)" -lt "$wanted" ]; do
        tell
        one_block
    done
fi
tell
[ "$(total 9 "$code")" = 0 ] || die 1 "seeds fail on this code. The lines with # in $log name them, and make sim SEED=N replays one"
for seed in $(sed -nE 's/^# .*seed ([0-9]+).*/\1/p' "$log"); do
    grep -q ", $seed}" "$root/src/sim/tests/sim_test.cpp" || die 1 "seed $seed has failed, and is not among the regressions in src/sim/tests/sim_test.cpp"
done
[ "$(total 4 "$code")" -lt 1000 ] || [ $((100 * $(total 8 "$code"))) -le "$(total 4 "$code")" ] || die 1 "more than 1 % were beyond help: that proves too little"
