# SPDX-License-Identifier: PostgreSQL
#
# A server with pg_ha.mode = observe is a server without pg_ha: the same files, settings and locks, and no end of a session
# when the observer crashes, hangs or is terminated.  On a member of a cluster of pg_ha the mode has no effect.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaUntouched;
use Test::More;

my $cluster = PgHaCluster->new(nodes => ['london'], settings => "autovacuum = off\npg_ha.mode = observe\n");
my $ctl = PgHaCtl->new($cluster);
my $data = $cluster->data('london');
my $original = $cluster->dir . '/original';
$cluster->init('london');
rename $data, $original or die $!;

# -- files and settings

# What each run of PostgreSQL writes anew has to be there, with whatever is in it.
sub run_once {
    my (@more) = @_;
    $cluster->must_run('rm', '-rf', $data);
    $cluster->must_run('cp', '-a', $original, $data);
    PgHaCluster::append("$data/postgresql.conf", join '', map { "$_\n" } @more);
    $cluster->start('london');
    $cluster->sql('london', 'CREATE TABLE one AS SELECT 1 AS id');
    my $settings = $cluster->sql('london', q{SELECT name, setting FROM pg_settings WHERE name NOT LIKE 'pg\_ha.%' AND name <> 'shared_preload_libraries'
        AND name NOT LIKE 'shared_memory%' ORDER BY name});
    my $others = $cluster->sql('london', q{SELECT (SELECT count(*) FROM pg_replication_slots), (SELECT count(*) FROM pg_locks WHERE pid <> pg_backend_pid())});
    $cluster->until_true(30, 'the observer has written something', sub { -e $cluster->state_directory('london') . '/observing' }) unless @more;
    $cluster->stop('london');
    my $written = qr{  \./(pg_wal/|pg_stat|global/pg_(control|internal)|base/\d+/pg_internal|postmaster\.opts|postgresql\.conf|pg_xact/|base/\d+/\d+)};
    return { settings => $settings, others => $others, files => join "\n", map { /$written/ ? s/^\S+//r : $_ } split /\n/, contents_of($cluster, $data) };
}
my $without = run_once("shared_preload_libraries = ''");
my $with = run_once();
is_deeply($with, $without, 'with an observer a server has the files, settings, slots and locks that it has without');
# The stop may have met it while it wrote that anew.
my @written = grep { $_ ne 'observing.new' } map { s{.*/}{}r } glob($cluster->state_directory('london') . '/*');
is("@written", 'observing', 'the state directory has what the observer writes, and no more');

# -- an observer that fails

sub observer { return $cluster->program('london', qr{^postgres: .*observing}); }
sub checkpointer { return $cluster->sql('london', q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'}); }
$cluster->start('london');
my $lives = checkpointer();
for my $how (qw(SEGV KILL ABRT)) {
    my $pid;
    $cluster->until_true(30, 'there is an observer', sub { $pid = observer() });
    kill $how, $pid;
    $cluster->until_true(30, 'there is another', sub { my $new = observer(); $new && $new != $pid });
    is(checkpointer(), $lives, "an observer that ends by SIG$how is started again, and nobody else notices");
}
$cluster->sql('london', q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'pg_ha observer'});
$cluster->until_true(30, 'there is an observer', sub { observer() });
kill 'STOP', observer();
is($cluster->sql('london', 'CREATE TABLE more AS SELECT 2 AS id; SELECT id FROM more'), 2, 'one that hangs disturbs no commit');
$cluster->stop('london');
pass('... nor a stop');

# -- who asks is told

$cluster->start('london');
$ctl->says(3, qr{pg_ha only observes on .*HINT:  "pg_hactl observed"}s, 'pg_hactl status says that it only observes', 'status', '-d', $ctl->conninfo);
$cluster->sql('london', 'CREATE EXTENSION pg_ha');
for my $function ('ha_status()', 'ha_bootstrap()', 'ha_is_primary()') {
    like(($cluster->try_sql('london', "SELECT * FROM $function"))[2], qr{pg_ha only observes on this server}, "$function says so, too");
}
$ctl->says(0, qr{^pg_ha only observes here. Servers: london \(primary\)$}m, 'pg_hactl observed tells whom it hears', 'observed', '-D', $data);
$ctl->says(1, qr{no observer has written anything.*HINT}s, '... and where nobody observes, what to do', 'observed', '-D', $original);

# -- a member has promises to keep

$cluster->stop('london');
PgHaCluster::append("$data/postgresql.conf", "pg_ha.mode = automatic\n");
$cluster->start('london');
$cluster->sql('london', 'SELECT ha_bootstrap()');
$cluster->stop('london');
PgHaCluster::append("$data/postgresql.conf", "pg_ha.mode = observe\n");
$cluster->start('london');
$cluster->poll('london', 'SELECT ha_is_primary()', 't', 'a member goes on as one, whatever the mode');
like($cluster->log_text('london'), qr{WARNING:  pg_ha.mode = observe has no effect}, '... and the log says so');
done_testing;
