# SPDX-License-Identifier: PostgreSQL
#
# With an archive, PostgreSQL renames the last segment of the old timeline to .partial at a promotion. Walsenders need
# that file under its name if the same server is promoted twice within one segment. From PostgreSQL 17 on, the
# promotion also waits for the WAL summarizer before the renaming. pg_ha prevents the renaming, and a restore from the
# archive still reaches every row.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaArchive;
use PgHaCluster;
use PgHaSafety;
use Test::More;

my $summarizes = PgHaCluster::major() >= 17;
my $cluster = PgHaCluster->new;
my $archive = PgHaArchive->new($cluster);
my $command = $archive->command('cmp -s %p ' . $archive->dir . '/%f');
$cluster->{settings} .= "archive_mode = on\narchive_command = $command\n" . ($summarizes ? "summarize_wal = on\n" : '');
$cluster->start_all;
$archive->backup('london');
my $rows = 0;
sub insert { return $cluster->sql($_[0], 'INSERT INTO ledger VALUES (' . ++$rows . ', 0)'); }

sub set_priority {
    my ($name, $priority) = @_;
    $cluster->write_node_settings($name, 'pg_ha.failover_priority' => $priority);
    kill 'HUP', $cluster->postmaster($name);
    $cluster->poll($name, 'SELECT priority FROM ha_members WHERE is_self', $priority, "$name has priority $priority");
    return;
}

# -- london is promoted three times in one segment while rome and pg_receivewal are away
set_priority($_, 0) for qw(paris rome);
my $received = $cluster->dir . '/received';
mkdir $received or die "$received: $!\n";
my @receivewal = ("$cluster->{bindir}/pg_receivewal", qw(-h 127.0.0.1 -U postgres --no-loop --no-sync -D), $received,
    '-p', $cluster->node('london')->{port});
sub receive_wal {
    my $end = $cluster->sql('london', 'SELECT pg_current_wal_flush_lsn() - 1');
    my ($status, undef, $error) = PgHaCluster::run_command(60, @receivewal, '--endpos', $end);
    return $status == 0 ? 'all WAL' : $error;
}
$cluster->sql('london', 'SELECT pg_switch_wal()');
insert('london');
receive_wal();
$cluster->stop('rome');
my $segment = 'SELECT right(pg_walfile_name(pg_current_wal_lsn()), 16)';
my $first;
for my $how (qw(stop crash crash)) {
    insert('london');
    if ($how eq 'crash') {
        $cluster->kill_everything('london');
    } else {    # recovery then has no record to replay
        $cluster->stop($_) for qw(paris london);
        $cluster->start('paris');
    }
    $cluster->start('london');
    $cluster->wait_standby_of('paris', $cluster->wait_primary('london'));
    $first //= $cluster->sql('london', $segment);
}
insert('london');
is($cluster->sql('london', $segment), $first, 'all timelines begin in one segment');
is(join(' ', glob $cluster->data('london') . '/pg_wal/*.partial'), '', 'no segment was renamed');

# Negative control: the second timeline's file gets the name that PostgreSQL alone would give it.
my (undef, $file) = glob $cluster->data('london') . "/pg_wal/*$first";
rename $file, "$file.partial" or die "rename: $!\n";
like(receive_wal(), qr/has already been removed/, 'a renamed segment stops pg_receivewal');
rename "$file.partial", $file or die "rename: $!\n";

is(receive_wal(), 'all WAL', 'pg_receivewal follows all timelines');
$cluster->start('rome');
$cluster->poll_rows('rome', 'SELECT count(*) FROM ledger', $rows, 'rome follows all timelines');
unlike($cluster->log_text('rome'), qr/has already been removed|re-cloning/, 'rome was not re-cloned');

# -- paris is promoted while its summarizer hangs, and dies before it has archived any WAL
set_priority('paris', 100);
$cluster->wait_ready('london');
$cluster->poll_rows('paris', 'SELECT count(*) FROM ledger', $rows, 'paris has all rows');
kill 'STOP', $cluster->process('paris', 'walsummarizer') if $summarizes;
insert('london');
$cluster->poll_rows('paris', 'SELECT count(*) FROM ledger', $rows, 'paris has WAL that is not summarized');
$cluster->kill_everything('london');
$cluster->poll('paris', 'SELECT ha_is_primary()', 't', 'the promotion does not wait for the summarizer', 30);
insert('paris');
$cluster->kill_everything('paris');
$cluster->start('london');
set_priority($_, 100) for qw(london rome);
my $primary = $cluster->wait_primary(qw(london rome));
insert($primary);
$archive->wait_for($primary);
$archive->restore('milan');
safety(is($cluster->sql('milan', 'SELECT count(*) FROM ledger'), $rows, 'a restore from the archive has all rows'));
done_testing();
