# SPDX-License-Identifier: PostgreSQL
#
# After a power loss, a file that pg_rewind was copying can have its full length and pages of zeros. pg_rewind trusts
# a file that exists, so a resumed rewind must first remove what the interrupted one has added.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCrash;
use PgHaScenes;
use Test::More;

my $cluster = PgHaCrash->new(limit => 600, settings => "autovacuum = off\n");
$cluster->start_all;
make_filler($cluster, 0);

# The primary fails with a TRUNCATE that no standby has, so its rewind copies the whole table. That copy is interrupted,
# and its unwritten part reads as zeros. Returns the former primary.
sub interrupt_copy {
    my ($table, $checkpoints) = @_;
    my $old = $cluster->wait_whole;
    $cluster->sql($old, "CREATE TABLE $table AS SELECT n, repeat('x', 100) FROM generate_series(1, 20000) n");
    # WAL replay after the rewind must not write these pages again, as it would for their hint bits.
    $cluster->sql($old, $_) for "VACUUM FREEZE $table", 'CHECKPOINT';
    my $location = "SELECT pg_relation_filepath('$table'), pg_relation_size('$table')";
    my ($file, $bytes) = split /\|/, $cluster->sql($old, $location);
    $cluster->compare_data($old, [ $cluster->names ], $table);
    $cluster->diverge($old, 10);
    $cluster->sql($old, $_) for "SET synchronous_commit = local; TRUNCATE $table", $checkpoints ? 'CHECKPOINT' : ();
    $cluster->kill_everything($old);
    $cluster->wait_primary(grep { $_ ne $old } $cluster->names);

    $cluster->arm_crash($old, after => 'write', process => 'pg_rewind', path => "*/$file");
    $cluster->launch($old);
    $cluster->crash($old);
    my $copy = $cluster->data($old) . "/pg_ha.rejoin/$file";
    cmp_ok(-s $copy, '<', $bytes, "the copy of $table is incomplete");
    truncate $copy, $bytes or die "truncate $copy: $!\n";
    return $old;
}

# Returns what the member has logged.
sub resume {
    my ($name, $table) = @_;
    my $log = $cluster->log_size($name);
    $cluster->start($name);
    $cluster->compare_data($cluster->wait_home($name), [$name], $table);
    return $cluster->log_text($name, $log);
}

my $rewound = qr/pg_ha_rejoin: done: rewound to /;
like(resume(interrupt_copy('extended'), 'extended'), $rewound, 'a file that pg_rewind has extended is copied again');
like(resume(interrupt_copy('created', 1), 'created'), $rewound, 'so is a file that it has created');

# Release 1.2 does not record the lengths.
my $old = interrupt_copy('unrecorded');
unlink $cluster->state_directory($old) . '/rejoin.lengths' or die "unlink: $!\n";
like(resume($old, 'unrecorded'), qr/pg_ha_rejoin: done: re-cloned /, 'without the lengths, the member is re-cloned');
done_testing();
