# SPDX-License-Identifier: PostgreSQL
#
# Streaming replication as PostgreSQL's manual has it, without the library: what pg_ha's cost is measured against.
package PgHaStock;

use strict;
use warnings;
use Exporter 'import';
use PgHaCluster;

our @EXPORT = qw(start_stock fill_segment add_spare_segments pgbench pgbench_command percentile quantile);

# Commits wait for one of the standbys, as pg_ha's do.
sub start_stock {
    my ($cluster, $primary, @standbys) = @_;
    my %plain = (shared_preload_libraries => "''");
    $cluster->init($primary);
    $cluster->write_node_settings($primary, %plain);
    $cluster->start($primary);
    for my $name (@standbys) {
        $cluster->clone($name, $primary);
        my $node = $cluster->node($primary);
        $cluster->write_node_settings($name, %plain,
            primary_conninfo => "'host=$node->{host} port=$node->{port} user=postgres application_name=$name'");
        PgHaCluster::write_file($cluster->data($name) . '/standby.signal', '');
        $cluster->start($name);
    }
    $cluster->sql($primary, "ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (@{[ join ', ', @standbys ]})'");
    $cluster->sql($primary, 'SELECT pg_reload_conf()');
    $cluster->poll($primary, q{SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'}, scalar @standbys, 'both standbys count');
}

# The fuller the WAL segment, the more a failover has to copy.  So rounds are spread over all of it, however few they are.
sub fill_segment {
    my ($cluster, $primary, $share) = @_;
    my $missing = int($share * $cluster->{segment_mb} * 2**20) - $cluster->sql($primary, 'SELECT file_offset FROM pg_walfile_name_offset(pg_current_wal_lsn())');
    $cluster->sql($primary, "SELECT pg_logical_emit_message(true, 'filler', repeat('x', $missing))") if $missing > 0;
}

# A server that has run for a while has segments in store for the WAL to come, up to max_wal_size.  Gives each server so many.
sub add_spare_segments {
    my ($cluster, $primary, $count) = @_;
    my $bytes = $cluster->{segment_mb} * 2**20;
    my @files = split /\n/, $cluster->sql($primary, "SELECT pg_walfile_name(pg_current_wal_lsn() + $bytes.0 * i) FROM generate_series(1, $count) i");
    my $zeros = "\0" x $bytes;
    for my $wal (map { $cluster->data($_) . '/pg_wal' } $cluster->names) {
        for my $file (grep { !-e "$wal/$_" } @files) {
            PgHaCluster::write_file("$wal/spare", $zeros);
            link "$wal/spare", "$wal/$file";    # unless PostgreSQL has made it meanwhile
            unlink "$wal/spare";
        }
    }
    return @files;
}

sub pgbench_command {
    my ($cluster, $primary, @options) = @_;
    my $node = $cluster->node($primary);
    return ("$cluster->{bindir}/pgbench", '-h', $node->{host}, '-p', $node->{port}, qw(-U postgres), @options, 'postgres');
}

# Answers what it has printed.
sub pgbench {
    my ($cluster) = @_;
    my ($status, $out, $err) = PgHaCluster::run_command(600, pgbench_command(@_));
    $cluster->give_up("pgbench failed: $err") if $status != 0;
    return $out;
}

# One of the values: for few rounds, where the worst shall show.
sub percentile {
    my ($share, @values) = @_;
    my $index = int($share * @values + 0.999999) - 1;
    return (sort { $a <=> $b } @values)[ $index < 0 ? 0 : $index ];
}

# Between two values.
sub quantile {
    my ($share, @values) = @_;
    my @sorted = sort { $a <=> $b } @values;
    my $place = $share * $#sorted;
    my ($low, $part) = (int $place, $place - int $place);
    return $sorted[$low] + $part * ($sorted[ $low < $#sorted ? $low + 1 : $low ] - $sorted[$low]);
}

1;
