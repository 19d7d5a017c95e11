# shellcheck shell=sh
# SPDX-License-Identifier: PostgreSQL
#
# Repacks one table again and again: directly on the members, whose ports are the argument, and through the clients'
# address. An older transaction makes each run take some seconds, as a large table would. After a failed run, the
# extension is created again, as pg_repack's manual advises.
repack() {
    sleep 2
    psql -Xqc 'SELECT pg_sleep(3)' >/dev/null &
    if env "$@" pg_repack --table work --no-kill-backend --elevel WARNING 2>messages && [ ! -s messages ]; then
        echo "repacked work"
    else
        echo "interrupted pg_repack: $(tr '\n' ' ' <messages)"
        [ $# -gt 0 ] || echo "failed pg_repack"
        until psql -Xqc 'DROP EXTENSION pg_repack CASCADE; CREATE EXTENSION pg_repack'; do sleep 1; done
    fi
    wait
}

while :; do
    repack PGHOST="$PGHOST,$PGHOST,$PGHOST" PGPORT="$1" PGTARGETSESSIONATTRS=primary
    repack
done
