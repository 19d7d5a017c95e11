# SPDX-License-Identifier: PostgreSQL
#
# No grant lets an application change the cluster. It calls every function that the catalog lists for the extension, so
# a new function is either refused or has to be named here as harmless.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use Test::More;

my %for_applications = map { $_ => 1 } qw(ha_is_primary ha_primary ha_transaction_token ha_transaction_outcome
    ha_wait_for ha_status ha_cluster_status ha_link_status ha_event_log ha_slot_status ha_health_status
    ha_setting_status ha_fitness_status ha_resource_status ha_routed_session_status ha_pool_status
    ha_pooled_backend_status ha_config_status ha_config_member_status ha_config_check ha_backup_status ha_backup_runs
    ha_second_backup_status ha_second_backup_runs ha_restart_status ha_cluster_event_log ha_job_status);
my %for_operators = map { $_ => 1 } qw(ha_switchover ha_request_switchover ha_switchover_check ha_failover
    ha_failover_check ha_pause ha_resume ha_remove_member ha_fence ha_unfence ha_set ha_set_voter ha_drill_table
    ha_rejoin ha_restart ha_forget_slot ha_rolling_restart ha_backup_now ha_cancel_job ha_doctor);

my $cluster = PgHaCluster->new;
$cluster->start_first;

sub run {
    my ($role, $database, @statements) = @_;
    my (undef, $out, $err) = PgHaCluster::run_command(90, "$cluster->{bindir}/psql", qw(-XAtq -v VERBOSITY=verbose),
        (map { ('-c', $_) } @statements),
        "host=127.0.0.1 port=${\$cluster->node('london')->{port}} dbname=$database user=$role");
    return "$err$out" =~ s/\n\z//r;
}

# A call of each function by its name. No argument is null, because PostgreSQL would not call a strict function then.
sub calls_in {
    my ($database) = @_;
    return map { split /\|/ } split /\n/, run('postgres', $database, <<'END');
SELECT proname, format('%s %s(%s)', CASE prokind WHEN 'p' THEN 'CALL' ELSE 'SELECT' END, proname, (
    SELECT string_agg(format('%s%L::%s', CASE WHEN provariadic <> 0 THEN 'VARIADIC ' END,
        CASE typcategory WHEN 'A' THEN '{}' WHEN 'B' THEN 'true' ELSE '1' END, t.oid::regtype), ', ' ORDER BY n)
    FROM unnest(proargtypes) WITH ORDINALITY a (type, n) JOIN pg_type t ON t.oid = type))
FROM pg_proc p JOIN pg_depend ON objid = p.oid AND classid = p.tableoid AND deptype = 'e'
JOIN pg_extension e ON e.oid = refobjid AND extname = 'pg_ha'
END
}

# ha_restart() comes last, so that a missing check of it does not spoil the other calls.
sub refused {
    my ($role, $database, %calls) = @_;
    my @names = sort { ($a eq 'ha_restart') <=> ($b eq 'ha_restart') || $a cmp $b } keys %calls;
    return [ sort grep { run($role, $database, $calls{$_}) =~ /\AERROR: +42501/ } @names ];
}

my $all = 'GRANT ALL ON ALL ROUTINES IN SCHEMA public TO app; GRANT ALL ON ALL TABLES IN SCHEMA public TO app';
run('postgres', 'postgres', 'CREATE ROLE app LOGIN', 'CREATE ROLE operator LOGIN IN ROLE ha_operator', $all,
    q{SELECT ha_config_set('app.key', 'hidden')}, map { "CREATE DATABASE $_" } qw(defaults old));
run('postgres', 'defaults', 'ALTER DEFAULT PRIVILEGES GRANT ALL ON ROUTINES TO app',
    'ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO app', 'CREATE EXTENSION pg_ha');
run('postgres', 'old', q{CREATE EXTENSION pg_ha VERSION '1.1'}, $all);

for my $case ([ 'old', 20, 'the SQL of 1.1' ], [ 'defaults', 60, 'default privileges' ],
    [ 'postgres', 60, 'a grant' ]) {
    my ($database, $least, $what) = @$case;
    my %calls = calls_in($database);
    cmp_ok(scalar keys %calls, '>=', $least, "$what: the catalog lists the functions");
    is(run('app', $database, q{SELECT has_function_privilege('ha_pause()', 'EXECUTE')}), 't', '... and app has them');
    is_deeply(refused('app', $database, %calls), [ sort grep { !$for_applications{$_} } keys %calls ],
        '... but may call only those that change nothing') or $cluster->give_up('app has operated the cluster');
}
like(run('app', 'postgres', 'SELECT ha_pause()'), qr/HINT: .*ha_operator/, 'the refusal names the role');

# -- other ways to a function
run('postgres', 'postgres', 'GRANT CREATE ON SCHEMA public TO app', 'ALTER FUNCTION ha_resume() RENAME TO renamed');
my $arguments = q{'synchronous', 'off'};
like(run('app', 'postgres', $_), qr/\AERROR: +42501: permission denied for function/, "refused: $_")
    for 'SELECT renamed()', "SELECT * FROM ha_set($arguments)", "DO \$\$BEGIN PERFORM ha_set($arguments); END\$\$",
    q{CREATE OPERATOR ## (function = ha_set, leftarg = text, rightarg = text); SELECT 'synchronous' ## 'off'},
    q{CREATE AGGREGATE a (text) (sfunc = ha_set, stype = text, initcond = 'synchronous'); SELECT a('off')},
    "CREATE FUNCTION f() RETURNS text SECURITY DEFINER RETURN ha_set($arguments); SELECT f()";
run('postgres', 'postgres', 'ALTER FUNCTION renamed() RENAME TO ha_resume');

# -- tables and views
like(run('app', 'postgres', $_), qr/\AERROR: +(42501|55000|42809)/, "refused: $_")
    for 'TABLE ha_config_history', 'TABLE ha_config_current',
    map { ("TABLE $_", "COPY $_ TO STDOUT", "DELETE FROM $_", "TRUNCATE $_") }
    qw(ha_config_store ha_backup_store ha_job_store);
unlike(run('app', 'postgres', 'TABLE ha_config'), qr/hidden|ERROR/, 'ha_config hides what only superusers may see');

# From PostgreSQL 17, GRANT ALL includes this right of the owner.
run('postgres', 'postgres', 'ALTER MATERIALIZED VIEW ha_backup_store OWNER TO app') if PgHaCluster::major() < 17;
like(run('app', 'postgres', 'REFRESH MATERIALIZED VIEW ha_backup_store'), qr/\AERROR: +42501/,
    'app cannot erase the records of backups');
is(run('app', 'postgres', 'CREATE MATERIALIZED VIEW own AS SELECT 1', 'REFRESH MATERIALIZED VIEW own'), '',
    'control: it can refresh its own view');

# -- the opposite
run('postgres', 'postgres', 'GRANT ALL ON ALL ROUTINES IN SCHEMA public TO operator',
    'CREATE FUNCTION delegated() RETURNS text SECURITY DEFINER RETURN ha_pause()');
run('app', 'postgres', 'SELECT delegated()');
is($cluster->sql('london', 'SELECT paused FROM ha_cluster'), 't', "a superuser's own function can delegate a call");
my %calls = calls_in('postgres');
delete $calls{ha_restart};
is_deeply(refused('operator', 'postgres', %calls),
    [ sort grep { !$for_applications{$_} && !$for_operators{$_} } keys %calls ],
    'an operator may call its functions, and no grant adds one');
is($cluster->sql('london', 'SELECT paused FROM ha_cluster'), 'f', 'it has ended the pause');

done_testing();
