# SPDX-License-Identifier: PostgreSQL
#
# A diverged primary dies while it writes a record that spans several segments. Crash recovery appends its checkpoint
# behind that half record, far from the last complete one. A rejoin that is given up removes the checkpoint again, and
# the next rejoin rewinds the server instead of re-cloning it.
use strict;
use warnings;
use Digest::MD5 qw(md5_hex);
use FindBin;
use lib "$FindBin::Bin/../lib";
use PgHaCrash;
use PgHaScenes;
use PgHaSession;
use Test::More;

my $cluster = PgHaCrash->new;
my $dir = $cluster->dir;

# The rejoin runs pg_waldump after crash recovery, and gives up if it fails.
$cluster->hold_pg_rewind;
unlink "$dir/hold" or die "unlink: $!\n";
my $waldump = "$cluster->{bindir}/pg_waldump";
rename $waldump, "$waldump.real" or die "rename: $!\n";
PgHaCluster::write_file($waldump, "#!/bin/sh\ntest ! -e $dir/give_up && exec $waldump.real \"\$@\"\n");
chmod 0755, $waldump or die "chmod: $!\n";
PgHaCluster::write_file("$dir/give_up", '');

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

sub checksums {
    return [ map { md5_hex(PgHaCluster::read_file($cluster->data('london') . "/pg_wal/$_")) } @segments ];
}
my $before = checksums();
$cluster->launch('london');
$cluster->until_true(90, 'london gives up its rejoin', sub { $cluster->rejoin_phase('london') =~ /^given/ });
like($cluster->log_text('london'), qr/pg_waldump did not report/, 'the rejoin was given up after crash recovery');
is_deeply(checksums(), $before, 'the WAL is as it was before crash recovery');

unlink "$dir/give_up" or die "unlink: $!\n";
ok($cluster->bring_back('london', $primary), 'london is rewound');
unlike($cluster->log_text('london'), qr/pg_rewind failed|re-cloning/, 'the first run of pg_rewind succeeds');
$cluster->compare_data($primary, ['london'], 'filler');
done_testing();
