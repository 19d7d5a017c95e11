# SPDX-License-Identifier: PostgreSQL
#
# Before verify clears a mark, and before a re-clone replaces a standby's data, the primary must say that it has no
# damaged data. Neither a view that lags behind the mark nor a missing answer counts.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use Test::More;

my $cluster = PgHaCluster->new(limit => 600, settings => "pg_ha.lease_duration = '60s'\n");
$cluster->hold_pg_basebackup;
my $ctl = PgHaCtl->new($cluster);
my $hold = $cluster->dir . '/hold_copied';
$cluster->start_all;
$cluster->sql('london', 'CREATE ROLE copier REPLICATION LOGIN; CREATE TABLE precious AS SELECT 1');
my $table = $cluster->data('rome') . '/' . $cluster->sql('london', q{SELECT pg_relation_filepath('precious')});
$cluster->poll('rome', 'TABLE precious', 1, 'rome has the table');

my @verify = ('verify', '-d', $ctl->conninfo, qw(--rate 0 --member rome));
my @reinit = ('reinit', '-D', $cluster->data('rome'), '--dry-run');

sub mark { my ($name) = @_; return $cluster->sql($name, q{SELECT ha_report_damage('invalid page')}); }
sub marked { return join ' ', grep { -e $cluster->state_directory($_) . '/data_damaged' } $cluster->names; }

# -- the primary's views and heartbeats lack the mark, because its node worker is stopped
kill 'STOP', my $worker = $cluster->process('london', 'pg_ha node');
mark($_) for qw(london rome);
$ctl->says(0, qr/rome has the same data/, 'a standby equals the primary', @verify);
is(marked(), 'london rome', '... which clears no mark');
$ctl->says(1, qr/london has damaged data, and rome may have the only intact copy/, 'reinit is refused', @reinit);
kill 'CONT', $worker;

# -- controls
$cluster->write_node_settings('london', 'pg_ha.ignored_checks' => 'data_damaged');
$cluster->sql('london', 'SELECT pg_reload_conf()');
$ctl->comes_to_say(0, qr/gets a new copy/, 'an ignored mark does not stop reinit', @reinit);
$cluster->write_node_settings('london');
$cluster->sql('london', 'SELECT pg_reload_conf(), ha_clear_damage()');
mark('rome');
$ctl->says(0, qr/rome has the same data/, 'the standby equals an intact primary', @verify);
is(marked(), '', '... which clears its mark');

# -- a mark that is set during the comparison may be about a page that was compared before
sub marks_after_verify {
    my ($name) = @_;
    my $log = $cluster->dir . "/verify_$name.log";
    $cluster->sql('rome', 'SELECT pg_wal_replay_pause()');
    $cluster->poll('rome', 'SELECT pg_get_wal_replay_pause_state()', 'paused', 'rome replays nothing');
    $cluster->sql('london', 'UPDATE precious SET "?column?" = 1');
    my $pid = $ctl->start($log, qw(verify --rate 0 -d), $ctl->conninfo);
    $cluster->until_true(60, 'verify waits', sub { -e $log && PgHaCluster::read_file($log) =~ /waiting for rome/ });
    mark($name);
    $cluster->sql('rome', 'SELECT pg_wal_replay_resume()');
    waitpid $pid, 0;
    like(PgHaCluster::read_file($log), qr/rome has the same data/, "$name is marked while verify finds no difference");
    return marked();
}
is(marks_after_verify('rome'), 'rome', '... and the mark stays');
mark('rome');
is(marks_after_verify('london'), 'london rome', '... and so do all marks');
$cluster->sql($_, 'SELECT ha_clear_damage()') for qw(london rome);

# -- a re-clone by a role that may only replicate
my $hba_file = $cluster->data('london') . '/pg_hba.conf';
my $hba = PgHaCluster::read_file($hba_file);

sub reject_copier {
    my ($databases) = @_;
    PgHaCluster::write_file($hba_file, "host $databases copier all reject\n$hba");
    my $loaded = $cluster->sql('london', 'SELECT pg_conf_load_time()');
    $cluster->sql('london', 'SELECT pg_reload_conf()');
    return $cluster->poll('london', "SELECT pg_conf_load_time() > '$loaded'", 't', "london rejects $databases");
}

# Calls $after_copy before the copy replaces the old data. Returns whether rome still has its old files.
sub keeps_its_files {
    my ($after_copy) = @_;
    $cluster->poll('rome', q{SELECT reasons FROM ha_fitness WHERE name = 'london'}, '{}', 'rome knows no defect');
    PgHaCluster::write_file("${table}_is_old", '');
    PgHaCluster::write_file($hold, '');
    $cluster->try_sql('rome', 'SELECT ha_reinit()');
    $cluster->until_true(120, 'the copy is complete', sub {
        -e $cluster->data('rome') . '/pg_ha.clone/global/pg_control'
            && !$cluster->program('rome', qr{\A[^\0]*pg_basebackup\0});
    });
    $after_copy->();
    unlink $hold or die "unlink: $!\n";
    $cluster->until_true(120, 'the re-clone has ended', sub { $cluster->rejoin_phase('rome') =~ /^(?:done|given)/ });
    reject_copier('all');
    $cluster->wait_standby_of('rome', 'london', 120);
    return -e "${table}_is_old";
}

reject_copier('all');
$cluster->write_node_settings('rome', 'pg_ha.replication_conninfo' => q{'user=copier'});
$cluster->sql('rome', 'SELECT pg_reload_conf()');
$cluster->poll('london', q{SELECT count(*) FROM pg_stat_replication WHERE usename = 'copier'}, 1, 'rome uses the role');
ok(keeps_its_files(sub { mark('london') }), 'a mark that is set during the copy stops the re-clone');
$cluster->sql('london', 'SELECT ha_clear_damage()');
ok(keeps_its_files(sub { reject_copier('all,replication') }), 'so does a primary that does not answer');
like($cluster->log_text('rome'), qr/could not check whether london has damaged data .*rejects/, '... with the reason');
ok(!keeps_its_files(sub { }), 'control: an intact primary that answers is cloned');
done_testing();
