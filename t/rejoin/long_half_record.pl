# SPDX-License-Identifier: PostgreSQL
#
# A diverged primary dies while it writes a record that spans several segments. Crash recovery appends its checkpoint
# behind that half record, far from the last complete one. A rejoin that is given up removes the checkpoint again, and
# the next rejoin rewinds the server instead of re-cloning it.
#
# A restart in place needs no crash recovery, so all this runs with restart_after_crash off, and again with on.
use strict;
use warnings;
use Digest::MD5 qw(md5_hex);
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCrash;
use PgHaScenes;
use PgHaSession;
use Test::More;

# The rejoin runs pg_waldump after crash recovery, and gives up if it fails. Its second argument is pg_wal.
sub make_waldump_fail {
    my ($cluster) = @_;
    my $dir = $cluster->dir;
    $cluster->hold_pg_rewind;
    unlink "$dir/hold" or die "unlink: $!\n";
    my $waldump = "$cluster->{bindir}/pg_waldump";
    rename $waldump, "$waldump.real" or die "rename: $!\n";
    PgHaCluster::write_file($waldump, <<"END");
#!/bin/sh
$cluster->{bindir}/pg_controldata "\$2/.." >$dir/control
test ! -e $dir/give_up && exec $waldump.real "\$@"
END
    chmod 0755, $waldump or die "chmod: $!\n";
    return PgHaCluster::write_file("$dir/give_up", '');
}

sub restart_for_rejoin {
    my ($cluster) = @_;
    $cluster->until_true(90, 'london requests a rejoin', sub { $cluster->rejoin_phase('london') eq 'requested' });
    $cluster->stop('london');
    return $cluster->launch('london');
}

sub checksums {
    my ($cluster, @segments) = @_;
    return [ map { md5_hex(PgHaCluster::read_file($cluster->data('london') . "/pg_wal/$_")) } @segments ];
}

for my $in_place (qw(off on)) {
    my $cluster = PgHaCrash->new(settings => "restart_after_crash = $in_place\n");
    my $dir = $cluster->dir;
    make_waldump_fail($cluster);
    $cluster->start_all;
    make_filler($cluster, 100);
    $cluster->diverge('london', 100);
    my @segments = split /\n/, $cluster->sql('london',
        'SELECT pg_walfile_name(pg_current_wal_lsn() + i * 1048576) FROM generate_series(0, 5) i');
    $cluster->arm_crash('london', after => 'write', path => "*/pg_wal/$segments[-1]");
    my $session = PgHaSession->new($cluster, 'port=' . $cluster->node('london')->{port} . ' user=postgres');
    $session->begin(q{SELECT pg_logical_emit_message(false, 'long', repeat('x', 10000000))});
    $cluster->crash('london');
    my $primary = $cluster->wait_primary(qw(paris rome));
    $cluster->sql($primary, q{UPDATE filler SET text = 'new'});

    my $before = checksums($cluster, @segments);
    $cluster->launch('london');
    restart_for_rejoin($cluster) if $in_place eq 'off';
    $cluster->wait_log('london', qr/given_up: pg_waldump did not report/, 'the rejoin is given up', 0, 90);
    my ($with_checkpoint) = PgHaCluster::read_file("$dir/control") =~ /REDO WAL file: +(\w+)/;
    cmp_ok($with_checkpoint, 'ge', $segments[-1], 'crash recovery had appended its checkpoint behind the half record')
        if $in_place eq 'off';
    is_deeply(checksums($cluster, @segments), $before, 'the WAL is as it was before the rejoin');

    unlink "$dir/give_up" or die "unlink: $!\n";
    restart_for_rejoin($cluster) if $in_place eq 'off';
    ok($cluster->bring_back('london', $primary), 'london is rewound');
    unlike($cluster->log_text('london'), qr/pg_rewind failed|re-cloning/, 'the first run of pg_rewind succeeds');
    $cluster->compare_data($primary, ['london'], 'filler');
    $cluster->end;
}
done_testing();
