# SPDX-License-Identifier: PostgreSQL
#
# An old primary that pg_rewind cannot help clones itself anew, at the first attempt, and says why.  The database is copied once,
# everything stays where it was, and nothing is left over.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaScenes;
use PgHaSite;
use Test::More;

# A real site: WAL on a disk of its own behind a symbolic link, a tablespace whose parent directory belongs to somebody else, lost+found
# on each disk, group access, the log elsewhere, files of other tools.  Neither checksums nor wal_log_hints: pg_rewind refuses.
my $cluster = PgHaSite->new(limit => 600, checksums => 0, files => ['rmgr_module.so']);
my ($dir, $data, $library) = ($cluster->{dir}, $cluster->data('london'), $cluster->dir . '/rmgr_module.so');
$cluster->{settings} = "wal_log_hints = off\nlog_replication_commands = on\nshared_preload_libraries = 'pg_ha, $library'\n";
$cluster->start_all(sub {
    mkdir "$dir/space/$_" or die $! for $cluster->names;
    $cluster->sql('london', "CREATE TABLESPACE elsewhere LOCATION '$dir/space/london'");
    $cluster->sql('london', 'CREATE TABLE there (id int PRIMARY KEY) TABLESPACE elsewhere');
    $cluster->sql('london', 'INSERT INTO there SELECT generate_series(1, 10000)');
});
make_filler($cluster, 20000);
my @tools = qw(server.key tool/state);
for my $name (qw(paris rome)) { PgHaCluster::write_file($cluster->data($name) . "/$_", "$name\n") for @tools; }    # copied from london

# Answers the primary, and what the log says.
sub comes_home {
    my ($old) = @_;
    my %from = map { $_ => $cluster->log_size($_) } $cluster->names;
    $cluster->start($old);
    my $new = $cluster->wait_home($old);
    $cluster->ledger->wait(100, "$old is back");
    $cluster->ledger->stop;
    my @copies = map { $cluster->log_text($_, $from{$_}) =~ /received replication command: BASE_BACKUP/g } grep { $_ ne $old } $cluster->names;
    is(scalar @copies, 1, 'the database is copied once');
    $cluster->compare_data($new, [$old], qw(ledger filler there));
    $cluster->ledger->verify($old);
    is(join(' ', glob("$dir/{$old,wal/$old,space/$old}/pg_ha.{clone,old,rejoin,places}*"), glob "$dir/space/*.pg_ha*"), '', 'nothing is left over');
    is(scalar(() = glob "$dir/space/$old/PG_*"), 1, 'the tablespace is there once');
    return ($cluster->wait_whole, $cluster->log_text($old, $from{$old}));
}

# -- everything stays where it was
mkdir "$data/lost+found", 0 or die $!;    # not earlier: nobody could be cloned from london
chmod 0555, "$dir/space";
my %links = map { $_ => readlink $_ } "$data/pg_wal", "$data/log", glob "$data/pg_tblspc/*";
die_diverged($cluster, 'london', 2000);
my ($primary, $log) = comes_home('london');
like($log, qr{re-cloning: pg_rewind cannot be used: .*wal_log_hints}s, 'it says why it was cloned');
$cluster->poll('london', "SELECT count(*) FROM ha_events WHERE reason LIKE 're-cloned%is kept in%'", '1', 'so do the events');
$cluster->poll($primary, 'SELECT count(*) FROM ha_members', 3, 'there is no other identity');
is(readlink $_, $links{$_}, s{^\Q$data\E/}{}r . ' leads where it led') for sort keys %links;
my $segment = $cluster->sql($primary, 'SELECT pg_walfile_name(pg_current_wal_lsn())');
$cluster->until_true(60, 'the newest WAL is on its own disk', sub { -e "$dir/wal/london/$segment" });
is(join(' ', map { PgHaCluster::read_file("$data/$_") =~ s/\n//r } @tools, qw(log/old.log pg_wal/notes)), 'london london london london',
    'files of others are as they were');
ok(-d "$data/$_", "$_ is still there") for qw(lost+found pg_wal/lost+found);
my $closed = $cluster->must_run('find', "$data/", "$dir/wal/london/", "$dir/space/london/", qw(-name lost+found -prune -o ! -perm -g=r ! -name pg_ha.* -print));
is($closed, '', 'the group may still read all');
rmdir "$data/lost+found" or die $!;

# -- an extension writes WAL that only its own library can replay (a custom resource manager), and the rejoin runs no library
$cluster->sql($primary, "CREATE FUNCTION rmgr_write() RETURNS pg_lsn AS '$library' LANGUAGE C");
$cluster->sql($primary, 'SELECT rmgr_write()');
die_diverged($cluster, $primary, 1000);
(undef, $log) = comes_home($primary);
like($log, qr{re-cloning: its WAL has records of another library \(resource manager with ID 128\)}, 'it clones itself and says why');
is(scalar(() = $log =~ /running pg_ha_rejoin/g), 1, 'at the first attempt');
chmod 0755, "$dir/space";
done_testing();
