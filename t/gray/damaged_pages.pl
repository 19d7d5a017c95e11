# SPDX-License-Identifier: PostgreSQL
#
# A member whose server has reported a damaged page is not elected until it is re-cloned. A primary that fails every
# login is replaced. No member is rewound to a damaged primary.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaManual;
use PgHaPages qw(change_relation damage_page overwrite_page);
use PgHaScenes;
use PgHaSession;
use PgHaShortForm qw(end_short_form);
use Test::More;

my %options = (limit => 600);
my $cluster = PgHaCluster->new(%options);
my $ctl = PgHaCtl->new($cluster);
$cluster->start_all;
$cluster->sql('london', 'CREATE TABLE notes AS SELECT generate_series(1, 1000) AS id');

sub defects_of { return "SELECT array_to_string(reasons, ',') FROM ha_fitness WHERE name = '$_[0]'"; }

# -- a user's error is no evidence
$cluster->try_sql('paris', q{DO $$BEGIN RAISE 'forged' USING ERRCODE = 'XX001'; END$$});
is($cluster->sql('paris', 'SELECT ha_clear_damage()'), 'f', 'an SQLSTATE that a user raises marks no member');
$cluster->sql('london', q{CREATE TABLE texts (v text); ALTER TABLE texts ALTER v SET STORAGE external;
    INSERT INTO texts VALUES (repeat('x', 100000))});
like(($cluster->try_sql('london', q{BEGIN; DO $$DECLARE x text;
    BEGIN SELECT v INTO x FROM texts; TRUNCATE texts; PERFORM md5(x); END$$}))[2],
    qr/XX001/, 'a TOAST pointer is stale');
is($cluster->sql('london', 'SELECT ha_clear_damage()'), 'f', '... which marks no member either');
{
    local $ENV{PGOPTIONS} = '-c local_preload_libraries=missing';
    like(($cluster->try_sql('rome', 'SELECT 1'))[2], qr/missing/, 'a login asks for a missing library') for 1 .. 4;
}
promoted_within($cluster, 2, 'paris');    # for several heartbeats
is($cluster->sql('london', defects_of('rome')), '', '... which is no defect of the member');

# -- a standby with a bad page
$cluster->write_node_settings('paris', 'pg_ha.failover_priority' => 200);
damage_page($cluster, 'paris', 'london', 'notes', 0, 'x');
like(($cluster->try_sql('paris', 'SELECT count(*) FROM notes'))[2], qr/XX001/, 'paris reports a bad page');
$cluster->poll('london', defects_of('paris'), 'data_damaged', 'the primary knows the defect');
$ctl->comes_to_say(1, qr/paris .*verify.*invalid page in block 0/, 'the status names the page and the fix',
    'status', '-d', $ctl->conninfo);
$cluster->stop('paris');
$cluster->start('paris');
$cluster->poll($_, defects_of('paris'), 'data_damaged', "$_ knows the defect after a restart") for qw(paris rome);
$cluster->wait_whole;
$cluster->kill_everything('london');
is($cluster->wait_primary(qw(paris rome)), 'rome', 'the sound standby is elected despite its lower priority');
end_short_form();
$cluster->start('london');
$cluster->wait_home('london');
$cluster->write_node_settings('paris');
$cluster->try_sql('paris', 'SELECT ha_reinit()');
$cluster->poll('paris', 'SELECT count(*) FROM notes', 1000, 'a re-clone repairs the page', 120);
$cluster->poll('rome', defects_of('paris'), '', '... and clears the defect');

# -- a rewind would cut the only whole copy of a table to the length that the new primary has
$cluster->sql('rome', 'CREATE TABLE filler (id int, text text)');
for my $name (qw(london paris)) {
    change_relation($cluster, $name, 'rome', 'notes', sub { truncate $_[0], 8192 or die "truncate: $!\n" });
    $cluster->sql($name, q{SELECT ha_report_damage('notes is too short')});
}
$cluster->poll('rome', 'SELECT count(*) FROM ha_members WHERE in_sync_set AND NOT is_primary', 2, 'both confirm');
$cluster->diverge('rome', 1000);
$cluster->kill_everything('rome');
my $damaged;
$cluster->until_true(60, 'an operator forces a damaged member', sub {
    ($damaged) = grep { ($cluster->try_sql($_, 'SELECT ha_failover(accept_data_loss => true)', 70))[0] == 0 }
        qw(london paris);
    return $damaged;
});
$cluster->start('rome');
$cluster->poll('rome', q{SELECT streaming OR reason ~ 'damaged data' FROM ha_members WHERE is_self}, 't',
    'rome has compared its WAL');
is($cluster->sql('rome', 'SELECT count(*) FROM notes'), 1000, 'the former primary keeps its rows');
$ctl->comes_to_say(1, qr/$damaged has damaged data, and .*ha_clear_damage/, '... and says how to continue',
    'status', '-d', $ctl->conninfo('rome'));
my ($clear) = PgHaManual::code_of('docs/troubleshooting.md', "The members' data differs", qr/^SELECT /);
$cluster->sql($_, $clear) for qw(london paris);
$cluster->wait_home('rome');

# -- a primary that fails every login
sub break_logins {
    my ($name) = @_;
    my $path = $cluster->data($name) . '/' . $cluster->sql($name, q{SELECT pg_relation_filepath('pg_authid')});
    # Reading this table evicts pg_authid from the buffers.
    $cluster->sql($name, 'CREATE TABLE IF NOT EXISTS large AS SELECT generate_series(1, 1500000) AS id', 60);
    $cluster->sql($name, 'CHECKPOINT', 60);
    my $session = PgHaSession->new($cluster, 'user=postgres port=' . $cluster->node($name)->{port});
    $session->ask('SET synchronous_commit = local');
    overwrite_page($path, 0, 'x');
    $cluster->until_true(120, "$name fails logins", sub {
        my (undef, undef, $error) = PgHaCluster::run_command(60, "$cluster->{bindir}/psql", '-Xqc',
            'SELECT count(*) FROM (SELECT FROM large WHERE ctid = ANY (ARRAY(SELECT format($$(%s,1)$$, n % 6000)::tid'
                . ' FROM generate_series(1, 6000) n))) pages', 'postgresql://postgres@' . $cluster->addresses($name));
        return $error =~ /FATAL: +invalid page/;
    });
    # The standbys cannot log in again to fetch this WAL, so no switchover is possible.
    $session->ask('SELECT count(pg_terminate_backend(pid, 10000)) FROM pg_stat_get_wal_senders()');
    $cluster->try_sql($name, 'SELECT 1') for 1 .. 3;
    $session->ask('SELECT pg_current_xact_id(), pg_logical_emit_message(true, $$test$$, $$unsent$$)');
    return;
}

my $primary = $cluster->wait_whole(120);
$cluster->ledger->start;
$cluster->ledger->wait(20, 'before the logins fail');
$cluster->ledger->stop;
break_logins($primary);
my @others = grep { $_ ne $primary } $cluster->names;
my $new = $cluster->wait_primary(@others);
like($cluster->log_text($primary), qr/resigned because this server/, 'the primary has resigned');
$cluster->poll($new, defects_of($primary), qr/data_damaged/, 'the former primary is marked');
$cluster->ledger->verify($new);
$cluster->end;

SKIP: {
    skip 'needs the module with injected bugs', 1 if !$ENV{PG_HA_PLANTED_BINDIR};
    local $ENV{PG_HA_PLANTED_BUG} = 'unusable_primary_stays';
    $cluster = PgHaCluster->new(%options, bindir => $ENV{PG_HA_PLANTED_BINDIR});
    $cluster->start_all;
    break_logins('london');
    $cluster->poll('paris', defects_of('london'), qr/logins_fail/, 'the standbys know the defect');
    is(promoted_within($cluster, 16, qw(paris rome)), undef, 'negative control: without the rule, the primary stays');
}
done_testing();
