# SPDX-License-Identifier: PostgreSQL
#
# Gives a new, stopped data directory the counters of a cluster that has run for years. An age has these keys:
#
#   timeline    its timeline, with a history file for each earlier one, and a position after 1.6 TB of WAL
#   recent      so many of the last timelines begin in the first segment of pg_wal, as on an idle server
#   xids_left   the transaction IDs wrap around for the sixth time after so many transactions, and OIDs exceed 2^31
#   segment_mb  the size of its WAL segments, if that is to change
package PgHaAge;

use strict;
use warnings;
use Exporter qw(import);

our @EXPORT_OK = qw(age_script aged draw_age);

# The upper half of the first LSN.
our $first_log = 0x1A2;

my $prelude = <<'END';
single() {
    echo "$2" |
        "$bin/postgres" --single -D "$data" -F -c config_file=/dev/null -c exit_on_error=on -c min_wal_size=1GB "$1"
}
END

# As pg_upgrade does, it declares the frozen tables to be frozen up to the new ID. initdb leaves only shared catalogs
# unfrozen.
my $advance_xids = <<'END';
single postgres 'VACUUM FREEZE' >/dev/null
"$bin/pg_resetwal" -e 5 -x $xid -u $xid -o 3000000000 "$data" >/dev/null
rm "$data/pg_xact/0000"
(umask 077; head -c 262144 /dev/zero >"$data/pg_xact/0FFF")
for database in template0 template1 postgres; do
    single $database "UPDATE pg_class SET relfrozenxid = '$xid' WHERE relfrozenxid <> '0';\
        UPDATE pg_database SET datfrozenxid = '$xid' WHERE datname = current_database()" >/dev/null
done
END

my $advance_timeline = <<'END';
"$bin/pg_resetwal" -l "$(printf %08X%08X%08X $timeline $log 0)" "$data" >/dev/null
umask 077
forks=
for child in $(seq 2 $timeline); do
    lsn=$(printf %X/%X $((log - 1)) $((child << 20)))
    [ $child -le $((timeline - recent)) ] || lsn=$(printf %X/28 $log)
    forks="$forks${forks:+\n}$((child - 1))\t$lsn\tno recovery target specified\n"
    printf %b "$forks" >"$data/pg_wal/$(printf %08X $child).history"
done
END

# Returns a script for "sh -e", to be run by the owner of the data, with the variables bin and data.
sub age_script {
    my (%age) = @_;
    return join '', $prelude,
        $age{segment_mb} ? qq{"\$bin/pg_resetwal" --wal-segsize=$age{segment_mb} "\$data" >/dev/null\n} : (),
        $age{xids_left} ? ('xid=' . (2**32 - $age{xids_left}) . "\n", $advance_xids) : (),
        $age{timeline} ? ("timeline=$age{timeline} recent=${\ ($age{recent} // 0)} log=$first_log\n", $advance_timeline)
        : ();
}

# Returns a function for the option after_init of PgHaCluster.
sub aged {
    my (%age) = @_;
    return sub {
        my ($cluster) = @_;
        my $data = $cluster->data(($cluster->names)[0]);
        return $cluster->must_run('env', "bin=$cluster->{bindir}", "data=$data", 'sh', '-ec', age_script(%age));
    };
}

# Returns an age for every second cluster. The function returns one of its arguments at random. A test with so many
# transactions sees the IDs wrap around.
sub draw_age {
    my ($pick, $transactions) = @_;
    return if $pick->(0, 1);
    return (timeline => $pick->(45, 254, 300), recent => $pick->(0, 3, 40),
        xids_left => 10 + int $transactions * $pick->(1 .. 9) / 10);
}

1;
