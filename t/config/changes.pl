# SPDX-License-Identifier: PostgreSQL
#
# Settings and rules for the whole cluster: nothing is touched before the first change, good changes reach every
# member, bad ones are refused, drift is reported, and other roles can neither change nor read what is secret.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaConfig;
use PgHaSession;
use Test::More;

my $cluster = PgHaConfig->new(files => ['rmgr_module.so'], settings => "max_connections = 12\n");
$cluster->start_with_roles;
my @files = qw(postgresql.conf pg_hba.conf pg_ident.conf);
my $drift = q{SELECT problem FROM ha_health WHERE "check" = 'config_drift'};

sub admin { my ($query, $name) = @_; return $cluster->as_role($name // 'london', 'postgres', $query); }

sub all_files {
    my @paths = map { glob $cluster->etc($_) . '/{postgresql,pg_hba,pg_ident,pg_ha.cluster}.conf*' } $cluster->names;
    return join "\n", map { join ' ', $_, (stat)[1], PgHaCluster::read_file($_) } @paths;
}

sub restart {
    my ($name) = @_;
    $cluster->stop($name);
    $cluster->start($name);
    return $cluster->wait_whole;
}

# rome's pg_hba.conf was saved on Windows, and is a link.
my $etc = $cluster->etc('rome');
PgHaCluster::write_file("$etc/rules", $cluster->file('rome', 'pg_hba.conf') =~ s/\n/\r\n/gr);
chmod 0640, "$etc/rules";
unlink "$etc/pg_hba.conf";
symlink 'rules', "$etc/pg_hba.conf" or die "symlink: $!\n";
my %original = map { $_ => $cluster->file('rome', $_) } @files;

# -- off until first used
my $before = all_files();
is(admin('ALTER SYSTEM SET jit = off'), '', 'ALTER SYSTEM does not warn while the feature is unused');
is(admin('SELECT version FROM ha_config_current'), '0', 'there is no version');
is(admin(q{SELECT count(*) FROM ha_health WHERE "check" = 'config_drift'}), '0', 'and no check for drift');
$cluster->poll($_, q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'pg_ha config'}, '0',
    "$_ runs no config worker") for $cluster->names;
is(admin('REFRESH MATERIALIZED VIEW ha_config_store'), '', 'the empty store can be refreshed, and must stay secret');
is(admin(q{BEGIN; SELECT ha_config_replace('work_mem = 9MB', 'host all x all reject'); ROLLBACK}), '1',
    'a change is validated and rolled back');

# -- bad changes
my $dir = $cluster->dir;
$cluster->sql('london', q{SELECT pg_create_physical_replication_slot('spare' || n) FROM generate_series(1, 3) n});
mkdir $cluster->data($_) . '/some_logs' or die "mkdir: $!\n" for qw(london rome);
admin(q{ALTER ROLE postgres PASSWORD 'unknown to pg_hactl'});
my @bad_settings = (
    [q{'wrok_mem', '1MB'}, qr/unrecognized configuration parameter "wrok_mem"/],
    [q{'work_mem', '1 lot'}, qr/invalid value for parameter "work_mem".*HINT: +Valid units/s],
    [q{'work_mem', '8MB', 'max_connections', '0'}, qr/outside the valid range/],
    [q{'application_name', E'a\nport = 1'}, qr/contains a line break/],
    [q{'include', '/etc/passwd'}, qr/is not the name of a setting/],
    [q{'pg_ha.typo', 'x'}, qr/invalid configuration parameter name/],
    [q{'block_size', '4096'}, qr/cannot be set in a configuration file/],
    [q{'port', '1'}, qr/belongs to one host/],
    [q{'synchronous_standby_names', ''}, qr/is managed by pg_ha/],
    [q{'pg_ha.zone', 'a'}, qr/Set it on each member/],
    [q{'pg_ha.synchronous', 'off'}, qr/ha_set\('synchronous'/],
    [q{'wal_level', 'minimal'}, qr/member "london" refuses.*requires "?wal_level/s],
    [q{'wal_level', 'minimal', 'max_wal_senders', '0'}, qr/wal_level cannot be "minimal"/],
    [q{'max_wal_senders', '0'}, qr/Use at least 4/],
    [q{'max_replication_slots', '3'}, qr/existing slots must fit/],
    [q{'max_connections', '3'}, qr/must be less than "?max_connections/],
    [q{'max_connections', '5'}, qr/Too few connections/],
    [q{'max_worker_processes', '5'}, qr/workers of pg_ha/],
    [q{'hot_standby', 'false'}, qr/hot_standby cannot be "off"/],
    [q{'ssl', 'on'}, qr/could not load server certificate file/],
    [q{'shared_buffers', '7TB'}, qr/MB of shared memory/],
    [q{'shared_preload_libraries', ''}, qr/would lack pg_ha/],
    [q{'shared_preload_libraries', 'missing, pg_ha'}, qr/could not access file "missing"/],
    [q{'session_preload_libraries', 'missing'}, qr/could not access file "missing"/],
    [qq{'session_preload_libraries', '$dir/ledger'}, qr/would refuse logins/],
    [q{'local_preload_libraries', 'missing'}, qr/plugins\/missing/],
    [q{'default_transaction_read_only', 'yes'}, qr/Clients would find no primary/],
    [q{'default_transaction_isolation', 'serializable'}, qr/Every query on a standby/],
    [q{'statement_timeout', '5'}, qr/in milliseconds/],
    [q{'logging_collector', 'on', 'log_directory', 'some_logs/x'}, qr/member "paris" refuses.*log file/s],
);
my @bad_texts = (
    [q{settings => 'work_mem = 8 MB'}, qr/line 1 of the settings is not valid/],
    [q{settings => E'jit = on\ninclude ''node.conf'''}, qr/line 2 of the settings is not valid/],
    [q{hba => E'# a comment\nhost all all 10.0.0.0/99 trust'}, qr/line 2 of the rules for pg_hba.conf.*CIDR/],
    [q{hba => 'hostssl all app all trust'}, qr/SSL is disabled/],
    [q{hba => 'host all @nobody all trust'}, qr/line 1 of the rules for pg_hba.conf/],
    [q{hba => 'host replication all all reject'}, qr/lock out a member.*for replication/s],
    [q{hba => 'host all replicator all scram-sha-256'}, qr/lock out a member.*need the method scram/s],
    [q{hba => 'host all postgres all reject'}, qr/lock out an administrator.*from 127.0.0.1/s],
    [q{hba => 'local all all peer map=none'}, qr/lock out an administrator.*Unix socket/s],
    [q{hba => 'local all all scram-sha-256'}, qr/lock out an administrator.*Unix socket.*need the method scram/s],
    [q{hba => '# END pg_ha'}, qr/contains a marker/],
    [q{hba => repeat('#', 300000)}, qr/too long/],
    [q{ident => 'map only'}, qr/line 1 of the rules for pg_ident.conf/],
);
for my $case ((map { ["set($_->[0])", $_->[1]] } @bad_settings), (map { ["replace($_->[0])", $_->[1]] } @bad_texts)) {
    my ($call, $reason) = @$case;
    like(admin("SELECT ha_config_$call"), qr/\A(?=ERROR: +22023.*HINT)(?=.*$reason)/s, "refused: $call");
}
like(admin(q{SELECT ha_config_set('jit', 'on')}, 'paris'), qr/25006.*on a standby.*london/s, 'a standby refuses');
chmod 0555, $etc;
like(admin(q{SELECT ha_config_set('jit', 'on')}), qr/member "rome" refuses.*could not replace file/,
    'a member that could not write its files refuses');
chmod 0755, $etc;
chmod 0200, "$etc/rules";
like(admin(q{SELECT ha_config_set('jit', 'on')}), qr/member "rome" refuses.*could not open file/,
    'so does one that cannot read them');
chmod 0640, "$etc/rules";
admin('ALTER FUNCTION ha_config_peer RENAME TO of_a_later_release');
$cluster->poll($_, q{SELECT to_regproc('ha_config_peer')}, '', "$_ lacks the function") for qw(paris rome);
like(admin(q{SELECT ha_config_set('jit', 'on')}),
    qr/55000: member "paris".*has not replayed the creation or the update/,
    'a member that lacks the function is named');
admin('ALTER FUNCTION of_a_later_release RENAME TO ha_config_peer');
is(all_files(), $before, 'no file was touched, and none is left over');
restart('paris');
is($cluster->as_role($_, 'app', 'SELECT 1'), '1', "$_ admits clients") for $cluster->names;

# Negative control: without validation, one of those values locks everybody out and another stops the next start.
my $auto = $cluster->data('paris') . '/postgresql.auto.conf';
my $good = PgHaCluster::read_file($auto);
is(admin('SELECT ha_config_check()', 'paris'), '', 'paris would start');
admin("ALTER SYSTEM SET $_", 'paris') for 'session_preload_libraries = missing', 'wal_level = minimal';
like(admin('SELECT ha_config_check()', 'paris'), qr/would not start/, 'not so after ALTER SYSTEM');
admin('SELECT pg_reload_conf()', 'paris');
$cluster->until_true(20, 'logins fail', sub { admin('SELECT 1', 'paris') =~ /could not access file/ });
$cluster->stop('paris');
$cluster->launch('paris');
$cluster->until_true(20, 'paris does not start', sub { !PgHaCluster::is_running($cluster->postmaster('paris')) });
PgHaCluster::write_file($auto, $good);
$cluster->start('paris');
$cluster->wait_whole;

# -- good changes
is(admin(q{SELECT ha_config_set('Work_Mem', '9MB', 'app.secret', 'it''s \ x')}), '1', 'two settings are one version');
$cluster->everywhere('work_mem', '9MB', 'set');
$cluster->everywhere('app.secret', q{it's \ x}, 'set');
is(admin(q{SELECT ha_config_set('work_mem', '9MB')}), '1', 'the same again changes nothing');
is(admin(q{SELECT string_agg(concat_ws(' ', member, value, source, pending_restart), ', ') FROM ha_config
    WHERE name = 'work_mem'}, 'rome'), 'london 9MB cluster f, paris 9MB cluster f, rome 9MB cluster f',
    'a standby shows the value of each member');
my $id = admin('SELECT id FROM ha_config_current');
my $with_secret = PgHaCluster::major() < 19 ? 'radius radiusservers=127.0.0.1 radiussecrets=sesame'
    : 'ldap ldapserver=127.0.0.1 ldapbasedn=base ldapbindpasswd=sesame';
my $rules = "E'host all app all reject\\r\\nhost all dba all $with_secret'";
is(admin("SELECT ha_config_replace(hba => $rules, ident => 'map a b', expected_id => '$id')"), '2', 'rules are set');
like(admin("SELECT ha_config_replace(hba => '', expected_id => '$id')"), qr/40001/, 'an outdated edit is refused');
$cluster->wait_applied('london');
like($cluster->as_role($_, 'app', 'SELECT 1'), qr/pg_hba.conf rejects/, "$_ applies the rule") for $cluster->names;
is(admin('SELECT map_name FROM pg_ident_file_mappings', 'rome'), 'map', 'and the map');
is($cluster->file('rome', $_) =~ s/^# BEGIN pg_ha.*^# END pg_ha\r?\n//msr, $original{$_}, "$_ keeps the user's lines")
    for @files;
ok(-l "$etc/pg_hba.conf" && ((stat "$etc/rules")[2] & oct 777) == oct 640, 'a link and a mode stay');
unlike($cluster->file('rome', 'pg_hba.conf'), qr/(?<!\r)\n/, 'so do the line endings');
like(admin($_), qr/while it is in use/, "refused: $_")
    for 'DROP EXTENSION pg_ha', 'REFRESH MATERIALIZED VIEW ha_config_store',
    'ALTER EXTENSION pg_ha DROP MATERIALIZED VIEW ha_config_store';
admin('ALTER MATERIALIZED VIEW ha_config_store RENAME TO renamed');
is(admin('SELECT version FROM ha_config_current'), '2', 'a renamed store keeps the configuration');
admin('ALTER MATERIALIZED VIEW renamed RENAME TO ha_config_store');

# -- other roles
admin(q{CREATE ROLE mighty LOGIN BYPASSRLS IN ROLE pg_monitor, pg_read_all_data, pg_write_all_data;
    GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO mighty; CREATE PUBLICATION everything FOR ALL TABLES;
    SELECT ha_config_set('archive_library', '', 'session_preload_libraries', 'plpgsql')});
like($cluster->as_role('london', 'mighty', $_), qr/\AERROR: +(42501|55000|42809)/, "another role may not: $_")
    for q{SELECT ha_config_set('archive_command', 'id')}, 'SELECT ha_config_undo()', 'SELECT ha_config_apply()',
    'TABLE ha_config_history', 'TABLE ha_config_current', 'TABLE ha_config_store', 'DELETE FROM ha_config_store',
    q{SELECT ha_config_peer('report', '')};
$cluster->wait_applied('london');
my $hidden = q{SELECT count(*), count(coalesce(cluster_value, value, configured_value)) FROM ha_config
    WHERE name IN ('session_preload_libraries', 'app.secret')};
is($cluster->as_role('london', 'mighty', $hidden), '6|0', 'it sees no value that is for superusers only');
is(admin($hidden), '6|6', 'a superuser does');
is(admin('SELECT tablename FROM pg_publication_tables'), 'ledger', 'no publication has the store');
like($cluster->as_role('paris', 'replicator', q{SELECT ha_config_peer('validate', '10:jit = off' || E'\n' || '0:0:')}),
    qr/primary has not confirmed/, 'the replication role cannot have a change of its own tried');
like(admin(q{CREATE ROLE boss SUPERUSER; SET ROLE boss; SELECT ha_config_peer('report', '')}), qr/\A\d+:/,
    'a superuser needs no REPLICATION attribute');

# -- undo goes back step by step
is(admin('SELECT ha_config_undo()') . admin('SELECT ha_config_undo()'), '45', 'two changes are undone');
is(admin('SELECT changes FROM ha_config_history WHERE version IN (1, 5) ORDER BY version DESC')
    =~ s/ \(removed ".*?"\)//gr,
    "changed pg_hba.conf, changed pg_ident.conf\nset app.secret = 'it''s \\\\ x', set work_mem = '9MB'", 'history');
$cluster->wait_applied('london');
is($cluster->file('rome', 'pg_hba.conf'), $original{'pg_hba.conf'}, 'pg_hba.conf is as it was');

# -- drift
$cluster->poll('london', $drift, '', 'there is no drift');
like(admin(q{ALTER SYSTEM SET work_mem = '2MB'}, 'paris'), qr/WARNING.*this server only.*ha_config_set/s,
    'ALTER SYSTEM warns');
admin('SELECT pg_reload_conf()', 'paris');
PgHaCluster::append("$etc/postgresql.conf", "work_mem = 3MB\n");
PgHaCluster::append($cluster->data('london') . '/pg_ha.cluster.conf', "geqo = off\n");
$cluster->poll('london', $drift, qr/paris has configuration drift, rome has .*, london: .*was edited/,
    'ha_health reports the drift of every member');
like(admin(q{SELECT member, source FROM ha_config WHERE overridden}),
    qr{\Aparis\|ALTER SYSTEM\nrome\|\Q$etc\E/postgresql.conf:\d+\z}, 'ha_config names the overrides');
is(scalar(() = admin(q{SELECT ha_config_set('work_mem', '10MB')}) =~ /WARNING.*overrides work_mem/g), 2,
    'so does a change');
$cluster->wait_applied('london');
admin('ALTER SYSTEM RESET work_mem', 'paris');
PgHaCluster::write_file("$etc/postgresql.conf", $original{'postgresql.conf'});
$cluster->poll('rome', $drift, qr/does not include/, 'a replaced postgresql.conf is drift');
admin('SELECT ha_config_apply()', $_) for qw(paris rome);
$cluster->everywhere('work_mem', '10MB', 'repaired');
$cluster->poll('london', $drift, '', 'the drift is gone');

# -- SSL, with a certificate at the default path in each data directory
$cluster->must_run(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -keyout),
    "$dir/server.key", '-out', "$dir/server.crt");
$cluster->must_run('cp', '-p', "$dir/server.key", "$dir/server.crt", $cluster->data($_)) for $cluster->names;
like(admin(q{SELECT ha_config_replace('work_mem = 10MB' || E'\nssl = on', 'hostnossl all replicator all reject')}),
    qr/\A\d+\z/, 'SSL and a rule that needs it are one change');
$cluster->wait_applied('london');
like(admin(q{SELECT ha_config_reset('ssl')}), qr/would lock out a member/, 'SSL cannot be turned off under that rule');
admin('SELECT ha_config_undo()');
$cluster->wait_applied('london');

# -- settings of PostgreSQL 17 that must not apply to pg_ha
if (PgHaCluster::major($cluster->{bindir}) >= 17) {
    admin(q{ALTER ROLE replicator SET transaction_timeout = '1ms'});
    like(admin(q{SELECT ha_config_set('allow_alter_system', 'off')}), qr/\A\d+\z/,
        'members validate a change despite transaction_timeout');
    $cluster->everywhere('allow_alter_system', 'off', 'set');
    is(admin('SELECT ha_set_voter(true); SHOW allow_alter_system'), "\noff", 'ha_set_voter() works, and leaves it off');
    admin('ALTER ROLE replicator RESET transaction_timeout; SELECT ha_config_undo()');
    $cluster->everywhere('allow_alter_system', 'on', 'undone');
}

# -- in the middle of a password rotation, paris accepts only the second of london's passwords
my $hba = $cluster->data('paris') . '/pg_hba.conf';
my $passwords = $cluster->state_directory('london') . '/password';
my $own_rules = PgHaCluster::read_file($hba);
my $reachable = q{SELECT reachable FROM ha_config_members WHERE member = 'paris'};
admin(q{ALTER ROLE replicator PASSWORD 'second'});
PgHaCluster::write_file($hba, "host postgres replicator all scram-sha-256\n$own_rules");
admin('SELECT pg_reload_conf()', 'paris');
$cluster->poll('london', $reachable, 'f', 'paris requires a password');
PgHaCluster::write_file($passwords, "*:*:*:replicator:first\n*:*:*:replicator:second\n");
$cluster->poll('london', $reachable, 't', 'london tries the other password');
PgHaCluster::write_file($hba, $own_rules);
admin('SELECT pg_reload_conf()', 'paris');
unlink $passwords;
$cluster->poll('london', $reachable, 't', 'paris requires none again');

# -- clients have taken all connections of the primary
my @clients;
do { push @clients, PgHaSession->new($cluster, 'user=app port=' . $cluster->node('london')->{port}) }
    while $clients[-1]->ask('SELECT 1') eq '1';
like(admin(q{SELECT ha_config_set('max_connections', '30')}), qr/^\d+\z/m, 'max_connections can still be raised');
$_->end for @clients;
admin(q{SELECT ha_config_reset('max_connections')});

# -- a setting that needs a restart, and that the set-up has put into postgresql.auto.conf
my $default_locks = admin('SHOW max_locks_per_transaction', 'paris');
admin('ALTER SYSTEM SET max_locks_per_transaction = 170', 'paris');
my $locks = q{SELECT value, configured_value, source, pending_restart FROM ha_config
    WHERE member = 'paris' AND name = 'max_locks_per_transaction'};
is(admin(q{SELECT ha_config_set('archive_mode', 'false', 'wal_decode_buffer_size', '524288') > 0}), 't',
    'no notice for the running values, in any spelling');
like(admin(q{SELECT ha_config_set('archive_mode', 'on', 'wal_decode_buffer_size', '512kB')}),
    qr/restart is needed for archive_mode$/m, 'a notice names only the value that differs');
is(admin('SELECT ha_config_undo() > 0'), 't', 'no notice for an undo before the restart');
is(admin(q{SELECT ha_config_reset('archive_mode', 'wal_decode_buffer_size') > 0}), 't', 'nor for a reset');
like(admin(q{SELECT ha_config_set('max_locks_per_transaction', '180')}), qr/\ANOTICE.*restart is needed/, 'a notice');
$cluster->poll('rome', $locks, "$default_locks|180|cluster|t", 'the restart is pending');
restart('paris');
$cluster->poll('rome', $locks, '180|180|cluster|f', 'and done');
like(admin(q{SELECT ha_config_reset('max_locks_per_transaction')}), qr/restart is needed/,
    'a notice if only a standby runs with another value');
$cluster->poll('rome', $locks, qr{\A180\|170\|.*postgresql.conf:\d+\|t\z}, "a reset returns to the member's own value");

# -- a library disappears after the validation: the second start has the former settings
$cluster->must_run('cp', "$dir/rmgr_module.so", "$dir/gone.so");
admin(qq{SELECT ha_config_set('shared_preload_libraries', 'pg_ha, $dir/gone.so', 'work_mem', '11MB')});
$cluster->wait_applied('london');
unlink "$dir/gone.so";
$cluster->stop('paris');
$cluster->launch('paris');
$cluster->wait_log('paris', qr/restored .* as it was at the last successful start/, 'paris does not start');
$cluster->start('paris');
$cluster->poll('paris', $drift, qr/paris: could not apply version/, 'then it starts, and reports the version');
is($cluster->as_role('paris', 'app', 'SHOW work_mem'), '10MB', 'it admits clients, with the former settings');
$cluster->wait_whole;
admin('SELECT ha_config_undo(0)');
$cluster->everywhere('work_mem', '4MB', 'all undone');
is(admin('DROP EXTENSION pg_ha'), '', 'now the extension can be dropped');
$cluster->everywhere('pg_ha.config_version', '', 'dropped');
is($cluster->file('rome', $_), $original{$_}, "$_ is as it was at first") for @files;
done_testing();
