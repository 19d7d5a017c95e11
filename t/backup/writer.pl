# SPDX-License-Identifier: PostgreSQL
#
# A stanza has one writer. A copy of the cluster cannot use it by accident, and after a mistaken takeover neither
# cluster deletes or restores the other's history.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP;
use PgHaShortForm qw(end_short_form);
use PgHaSpare;
use Test::More;

my $cluster = PgHaSpare->new(nodes => ['london'], limit => 900, settings => "pg_ha.backup_retention = 0\n");
my ($dir, $repository) = ($cluster->dir, $cluster->repository);
my (undef, $port, $peer_port) = @{ $cluster->{more_ports} };
my @setup = (qw(backup setup --repository), $repository);

$cluster->start_alone_with_backups(qw(--keep-full 1));
my ($written, $of_1_3) = map { decode_json($_) }
    PgHaCluster::read_file(glob "$repository/archive/main/*/pg_ha.writer"),
    PgHaCluster::from_tree('test/releases/1.3/pg_ha.writer');
is_deeply({ %$written{ keys %$of_1_3 }, cluster => length $written->{cluster} },
    { %$of_1_3, cluster => length $of_1_3->{cluster} }, 'the record of the writer has all that release 1.3 wrote');

$cluster->write_rows('london', 1);
my $production = $cluster->backup_now('london');

$cluster->add_spare('spare', $repository, $port);
$cluster->must('spare', qw(restore --cluster --all-hosts-lost --confirm main --to latest));
$cluster->must('spare', qw(create --node-name spare --advertise-address 127.0.0.1 --port), $port, '--peer-port',
    $peer_port, '-c', "pg_ha.peers=127.0.0.1:$peer_port",    # the copy must not reach the original
    map { ('-c', "$_=127.0.0.1") } qw(listen_addresses pg_ha.listen_addresses));
$cluster->adopt('spare');
$cluster->write_rows('spare', 100);

my $refusal = qr/belongs to another cluster.*--take-over/s;
$cluster->hactl_says('spare', 1, $refusal, 'a restored copy cannot use the stanza', @setup);
$cluster->hactl_says('spare', 1, $refusal, 'the dry run says so too', @setup, '--dry-run');
is(unlink(glob "$repository/archive/main/*/pg_ha.writer"), 1, 'a stanza of release 1.2 has no record of its writer');
$cluster->hactl_says('spare', 1, $refusal, 'the copy cannot use that either', @setup);
is_deeply([ glob "$repository/archive/main/*/*.history" ], [], 'the copy has archived nothing');
$cluster->hactl_says('london', 0, qr/all archived WAL/, 'the original cluster keeps it', qw(backup check));
end_short_form();

# -- the operator is wrong, and the original cluster still runs
$cluster->hactl_says('spare', 0, qr/are set up/, 'control: --take-over succeeds', @setup, '--take-over');
$cluster->write_rows('london', 2);
$cluster->archive_all('london');
$cluster->hactl_says('london', 1, $refusal, "the former writer refuses @$_", @$_)
    for [qw(backup now)], [qw(backup check)], [qw(backup expire --yes)], [qw(restore --cluster --dry-run --to latest)];
$cluster->poll('london', 'SELECT problem FROM ha_backups', qr/another cluster/, 'and reports that');
$cluster->must('spare', qw(restore cleanup --yes));
$cluster->backup_now('spare') for 1, 2;
$cluster->hactl_says('spare', 0, qr/$production is kept because another cluster/, 'its backup does not expire',
    qw(backup expire --yes));

$cluster->add_spare('third', $repository);
$cluster->hactl_says('third', 1, qr/two histories.*--timeline 1 for the original/s, 'a third host asks for the history',
    qw(restore --to latest));
$cluster->restores_rows('third', '1 2', 'and restores the original', qw(latest --timeline 1));

$cluster->must('spare', qw(backup setup --keep-full 12));
$cluster->hactl_says('london', 0, qr/12 full backups.*are set up/s, 'the original takes the stanza back',
    qw(backup setup --take-over));
$cluster->hactl_says('spare', 1, $refusal, 'which stops the backups of the copy', qw(backup now));
$cluster->write_rows('london', 3);
$cluster->backup_now('london', qw(--type diff));
$cluster->restores_rows('london', '1 2 3', 'its next backup restores', 'latest');
$cluster->stop('spare');

done_testing();
