# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl restore --cluster from a chosen backup, and from a stanza that the cluster no longer archives to. It never
# archives into the stanza of another cluster.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP qw(decode_json);
use PgHaRestore;
use Test::More;

my $cluster = PgHaRestore->new(limit => 900, nodes => ['london']);
my @setup = (qw(backup setup --repository), $cluster->repository);

sub must { my (@arguments) = @_; return $cluster->must_run($cluster->hactl_command('london', @arguments)); }

$cluster->create_member('london');
$cluster->sql('london', 'CREATE TABLE ledger (id bigint, port int)');
$cluster->sql('london', "CREATE DATABASE $_") for qw(shop logs);
must(@setup, qw(--stanza former -o db-include=shop -o db-exclude=logs));
my ($older, $newer) = map { $cluster->backup_now('london', '--type', $_) } qw(full diff);
$cluster->write_rows('london', 1);
my $time = $cluster->now('london');
$cluster->write_rows('london', 2);
$cluster->archive_all('london');
must(@setup, qw(--stanza main));
$cluster->backup_now('london');
$cluster->write_rows('london', 3);
must(@setup, qw(--attach --stanza former));

my ($record) = glob $cluster->repository . '/archive/main/*/pg_ha.writer';
my $own = PgHaCluster::read_file($record);
PgHaCluster::write_file($record, $own =~ s/("cluster": ")/$1other/r);
$cluster->hactl_says('london', 1, qr{"outcome": "refused".*belongs to another cluster},
    'refused: a cluster whose stanza was taken over', $cluster->restore_arguments($time, '--json'));
PgHaCluster::write_file($record, $own);

is(decode_json(must($cluster->restore_arguments($time, qw(--dry-run --json))))->{backup}, $newer,
    'the default is the newest backup of the attached stanza');
my $result = decode_json($cluster->hactl_says('london', 0, qr{"backup": "$older"}, '--backup chooses another',
        $cluster->restore_arguments($time, '--json', '--backup', $older)));
$cluster->all_have_rows('1', 'has the rows of that time');
my @psql = ("$cluster->{bindir}/psql", '-XAt', '-h', $cluster->dir, '-p', $cluster->node('london')->{port});
is((PgHaCluster::run_command(60, @psql, '-c', 'SELECT 1', 'logs'))[1], "1\n", 'no option leaves a database out');
must(qw(backup setup --detach));
$cluster->backup_now('london');
$cluster->hactl_says('london', 0, qr{"outcome": "ok"}, 'the restored cluster has a sound backup in its own stanza',
    qw(backup verify --json));

$cluster->must_restore('london', 'the way back', 'latest', '--timeline', $result->{old_timeline});
$cluster->all_have_rows('1 2 3', 'has all rows again');
is(decode_json(PgHaCluster::read_file($record))->{released_timeline}, 0, 'the backups for going back are kept');
my $notes = $cluster->data('london') . '.restore/notes';
PgHaCluster::write_file($notes, '');
$cluster->hactl_says('london', 1, qr{did not create}, "a cleanup refuses an operator's file",
    qw(restore cleanup --yes));
ok(unlink($notes), 'and leaves it');
must(qw(restore cleanup --yes));
cmp_ok(decode_json(PgHaCluster::read_file($record))->{released_timeline}, '>', $result->{timeline},
    'until the cleanup');
done_testing();
