# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl restore --cluster on members that create and join have made: after a rotation, with a witness, with a
# tablespace, with a lost member that returns, with the whole cluster down, and after the loss of all hosts.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use File::Copy qw(copy);
use PgHaRestore;
use PgHaSafety;
use PgHaWitness;
use Test::More;

my $cluster = PgHaRestore->new(limit => 1800, nodes => [qw(london paris rome athens)], files => ['pg_ha_witness']);
my $dir = $cluster->dir;

sub must { my ($name, @arguments) = @_; return $cluster->must_run($cluster->hactl_command($name, @arguments)); }

$cluster->create_member('london');
mkdir "$dir/london_space" or die "mkdir: $!\n";
$cluster->sql('london', "CREATE TABLESPACE space LOCATION '$dir/london_space'");
$cluster->sql('london', 'CREATE TABLE ledger (id bigint, port int) TABLESPACE space');
must('london', qw(backup setup --repository), $cluster->repository);
$cluster->backup_now('london');
mkdir "$dir/london_late" or die "mkdir: $!\n";
$cluster->sql('london', "CREATE TABLESPACE late LOCATION '$dir/london_late'");
$cluster->sql('london', 'CREATE TABLE late TABLESPACE late AS SELECT 7 AS id');

# -- a sole member, whose old data has CREATE TABLESPACE after its last checkpoint
my $spare_port = $cluster->node('rome')->{port};
$cluster->power_off('london');
$cluster->must_restore('london', 'a restore of a sole member', 'latest');
$cluster->adopt('london');
like($cluster->ask_old_data('london', $spare_port,
        q{SELECT pg_tablespace_location(oid), (TABLE late) FROM pg_tablespace WHERE spcname = 'late'}),
    qr{before_restore_\w+[|]7\z}, "a server on the old data does not use the member's tablespace");
$cluster->age_journal('london');
$cluster->hactl_says('london', 0, qr{This restores}, 'on the next day, "latest" is a new restore',
    $cluster->restore_arguments('latest', '--dry-run'));

$cluster->join_member('paris', 'london', map { "--tablespace-mapping=$dir/london_$_=$dir/paris_$_" } qw(space late));
add_witness($cluster, 'athens');
start_witness($cluster, 'athens');
wait_voters($cluster, 'london', 3);
$cluster->write_rows('london', 1);
my $time = $cluster->now('london');
$cluster->write_rows('london', 2);

# -- a witness, a tablespace, and a password and a secret that are newer than the target
must('london', 'rotate');
$cluster->hactl_says('paris', 1, qr{majority}, 'a member and a witness cannot both stay with the old cluster',
    $cluster->restore_arguments($time, qw(--without london)));
like($cluster->must_restore('paris', 'a restore after a rotation', $time), qr{witness athens has no vote},
    'it names the witness');
for my $name (qw(london paris)) {
    $cluster->adopt($name);
    safety(is($cluster->rows($name), '1', "$name is restored"));
    is($cluster->sql($name, q{SELECT string_agg(pg_tablespace_location(oid), ' ' ORDER BY oid) FROM pg_tablespace}),
        "  $dir/${name}_space $dir/${name}_late", 'its tablespaces stay in its own directories');
    is($cluster->sql($name, 'TABLE late'), 7, 'also the one that is newer than the backup');
}
is($cluster->sql('paris', 'SELECT members FROM ha_cluster'), 2, 'the old witness is no member');
stop_witness($cluster, 'athens');
copy($cluster->secret('paris'), "$dir/athens/secret") or die "copy: $!\n";
start_witness($cluster, 'athens');
wait_voters($cluster, 'paris', 3);

is_deeply([ grep { !m{/PG_[^/]*\z} } glob "$dir/*_{space,late}/*" ], [],
    'the old tablespaces are out of the reach of pg_rewind');
my $tries_cleanup = sub {
    $cluster->hactl_says('paris', 1, qr{a server runs in}, 'old data is not removed while a server runs on it',
        qw(restore cleanup --yes), $cluster->member_command);
};
is($cluster->ask_old_data('london', $spare_port, 'SELECT count(*), pg_is_in_recovery() FROM ledger', $tries_cleanup),
    '2|t', 'the old data opens read-only');
must('paris', qw(restore cleanup --yes), $cluster->member_command);
is_deeply([ glob "$dir/*before_restore*" ], [], 'the cleanup includes the tablespaces');

# -- the cluster is down, with commits that are not archived, and one host is lost
stop_witness($cluster, 'athens');
$cluster->until_true(60, 'the witness is removed', sub {
    ($cluster->try_sql('paris', q{SELECT ha_remove_member('athens')}))[0] == 0
});
$cluster->join_member('rome', 'paris', map { "--tablespace-mapping=$dir/paris_$_=$dir/rome_$_" } qw(space late));
is(scalar(() = glob $cluster->state_directory('rome') . '/backup/*.conf'), 1, 'a new member knows the repository');
$cluster->write_rows($cluster->wait_whole, 3);
$cluster->power_off;
unlink map { "$dir/$_/pg_wal/pg_ha.watermark" } qw(london rome);    # that file is never flushed
like($cluster->must_restore('london', 'a restore of a cluster that is down', 'latest', qw(--without paris)),
    qr{paris is locked out}, 'it names the lost member');
$cluster->adopt($_) for qw(london rome);
safety(is($cluster->rows($_), '1 3', "$_ has the commit that the archive lacked")) for qw(london rome);

$cluster->start('paris');
$cluster->write_rows('london', 4);
$cluster->poll('paris', 'SELECT quorum, primary_name IS NULL FROM ha_cluster', 'f|t', 'the old primary has no quorum');
$cluster->wait_log('london', qr{another cluster|other cluster}, 'the restored cluster refuses it');
is($cluster->sql('london', 'SELECT members FROM ha_cluster'), 2, 'it does not become a member');
safety(is($cluster->rows('paris'), '1 3', 'and gets no WAL'));
$cluster->archive_all('london');

# -- all hosts are lost, and a script has the commands of release 1.4
$cluster->power_off;
$cluster->must_run('rm', '-rf', map { glob "$dir/$_ $dir/$_.pg_ha $dir/$_.restore $dir/$_.tablespaces $dir/${_}_*" }
        $cluster->names);
mkdir "$dir/london_late" or die "mkdir: $!\n";
$cluster->initdb("$dir/london");
for my $command ('backup setup --attach --repository /mnt/backups', 'restore --cluster --all-hosts-lost --to latest',
    'create', 'backup setup --repository /mnt/backups --take-over') {
    my @words = map { $_ eq '/mnt/backups' ? $cluster->repository : $_ } split ' ', $command;
    my @confirmation = $words[0] eq 'restore' ? qw(--confirm main) : ();
    my ($status, $out, $err) = $cluster->hactl('london', @words, @confirmation);
    is($status, 0, $command) or $cluster->give_up("$out$err");
    $cluster->hactl_says('london', 1, qr{holds data.*pg_hactl create}s, 'a repetition changes nothing', @words,
        @confirmation)
        if @confirmation;
}
$cluster->adopt('london');
is($cluster->sql('london', 'SELECT ha_is_primary()'), 't', 'a new host is the primary');
safety(is($cluster->rows('london'), '1 3 4', 'with all archived rows'));
is($cluster->sql('london', q{SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE spcname = 'space'}),
    "$dir/london_space", 'and the tablespaces at their paths');
$cluster->backup_now('london');
must('london', qw(backup verify));

done_testing();
