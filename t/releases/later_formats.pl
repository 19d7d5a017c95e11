# SPDX-License-Identifier: PostgreSQL
#
# What a later release has written is refused with a hint, or counts as unknown: a step of a restore, the watermark,
# and the results of backups. t/router/formats.pl covers the router's formats.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use Test::More;

my $request = PgHaCluster::from_tree('test/releases/1.6/restore/request');
my $cluster = PgHaCluster->new(nodes => ['london']);
my $data = $cluster->data('london');
$cluster->start_first;
my $hactl = PgHaCtl->new($cluster);

# -- steps of a restore, in CBOR. A leader of any release prints the error and the hint of a reply.
for my $case ([ 'format 2', "\xa1\x66format\x02" ], [ 'kind 258', $request =~ s/kind\x07/kind\x19\x01\x02/r ]) {
    my ($unknown, $bytes) = @$case;
    my (undef, $output) = $hactl->run(qw(restore step), unpack('H*', $bytes), '-D', $data);
    my ($reply) = $output =~ /^pg_hactl-reply:(\w+)/m;
    like(pack('H*', $reply // ''), qr/error.*has $unknown.*hint.*same release/s, "a step with $unknown is refused");
}
ok(!-e "$data.restore", 'and has changed nothing');

# -- the results of backups. Only pg_ha can write to a materialized view.
sub record_backup {
    return $cluster->sql('london', "SELECT ha_backup_record('r', 'full', 'ok', 'london', '$_[0]', 1, NULL, 1, '')");
}
record_backup($_) for qw(known kind outcome);
my $declare = 'UPDATE pg_class SET (relkind, relhasrules, relispopulated) = (%s) WHERE relname = $$ha_backup_store$$';
$cluster->sql('london', sprintf $declare, q{'r', false, true});
$cluster->sql('london', "UPDATE ha_backup_store SET $_ = 'later' WHERE label = '$_'") for qw(kind outcome);
$cluster->sql('london', sprintf $declare, q{'m', true, false});
record_backup('next');
is($cluster->sql('london', 'SELECT label FROM ha_backup_history ORDER BY 1'), "known\nnext",
    'a run of an unknown kind or outcome is neither a backup nor a failure');

# -- the watermark
my $watermark = "$data/pg_wal/pg_ha.watermark";
$cluster->stop('london');
my $block = PgHaCluster::read_file($watermark);
PgHaCluster::write_file($watermark, substr($block, 0, 4) . pack('L', 2) . 'x' x 56);
$hactl->says(1, qr/has format 2.*Install the release/s, 'reinit refuses a watermark of a later format',
    qw(reinit --yes -D), $data);
$cluster->launch('london');
$cluster->wait_log('london', qr/FATAL: .*has format 2.*Install the release/s, 'and so does the server');

PgHaCluster::write_file($watermark, "${block}appended");
$cluster->start('london');
unlike($cluster->log_text('london'), qr/ignoring unreadable file/, 'a watermark with appended bytes is read');

done_testing();
