# SPDX-License-Identifier: PostgreSQL
#
# The program of the chart's Jobs applies settings, rules, roles and databases to three containers. A refused value
# changes nothing, and a removed one drops nothing. scripts/check-containers runs it in Kubernetes, with its Secrets.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP;
use PgHaCluster;
use PgHaContainers;
use Test::More;

if (my $reason = PgHaContainers->unavailable) { plan(skip_all => $reason); }
local $ENV{PGPASSWORD} = 'of everybody';
my $program = PgHaCluster::from_tree('contrib/container/apply');
my $cluster = PgHaContainers->new(limit => 400);
my $dir = $cluster->dir;
PgHaCluster::write_file("$dir/apply", $program);
$cluster->make_volumes;

my ($role, $database) = (qq{Sh\xC3\xB6p "1" `id` :a \\'; --}, q{host=a 'b' "c"});
my $password = qq{md5'" \\ \$(a) \xC3\xA4};
my %values = (
    settings => { shared_buffers => '24MB', jit => JSON::PP::false, log_line_prefix => q{%m '\n' # },
        shared_preload_libraries => 'pg_ha,pg_stat_statements', 'pg_ha.retention_size' => '3GB' },
    hba => ['host template1 all all reject'],
    roles => [ { name => $role } ],
    databases => [ { name => $database, owner => $role, extensions => [qw(earthdistance pg_stat_statements)] } ]);

# Returns the exit status and the output.
sub apply {
    my ($changes, @arguments) = @_;
    my ($status, $out, $error) = PgHaCluster::run_command(200, 'env', "PATH=$cluster->{bindir}:$ENV{PATH}",
        'PG_HA_HOSTS=' . $cluster->addresses($cluster->names), "POSTGRES_PASSWORD=$ENV{PGPASSWORD}\n",
        'PG_HA_DECLARED=' . JSON::PP->new->latin1->encode({ %values, %$changes }), "PG_HA_PASSWORD_0=$password\r\n",
        'PG_HA_PASSWORD_1=other', $^X, "$dir/apply", @arguments);
    return "$status $out$error";
}
sub applies { my ($what, @rest) = @_; return like(apply(@rest), qr/\A0 .*has the chart's values\n\z/s, $what); }
sub on_primary { my ($query) = @_; return $cluster->sql($cluster->wait_primary($cluster->names), $query); }
sub on_each { my ($query) = @_; return join ' ', map { $cluster->sql($_, $query) } $cluster->names; }

sub as_role {
    my ($name, $query) = @_;
    local @ENV{qw(PGUSER PGPASSWORD PGDATABASE PGHOST PGPORT)} =
        ($role, $password, $name, '127.0.0.1', $cluster->node($cluster->wait_primary($cluster->names))->{port});
    my (undef, $out, $error) = PgHaCluster::run_command(30, "$cluster->{bindir}/psql", '-XAtqwc', $query);
    return "$out$error" =~ s/\n\z//r;
}

sub state_of_cluster {
    return on_primary(q{SELECT version, (SELECT string_agg(rolname || rolpassword, '' ORDER BY 1) FROM pg_authid),
        (SELECT count(*) FROM pg_database), pg_postmaster_start_time() FROM ha_config_current});
}

# -- with the cluster's first start

for my $name ($cluster->names) {
    $cluster->describe_run($name, [], '-c', 'log_statement=ddl');
    $cluster->launch($name);
}
PgHaCluster::write_file("$dir/revision", 2);
applies('it waits for the cluster', {}, '--early', 2, "$dir/revision");
is(on_each("SHOW $_->[0]"), join(' ', ($_->[1]) x 3), "each server has $_->[0]")
    for [qw(shared_buffers 24MB)], [qw(jit off)], [ 'log_line_prefix', q{%m '\n' # } ];
is(on_primary(q{SELECT value FROM ha_settings WHERE name = 'retention_size'}), '3GB', 'a protocol setting');
is(as_role($database, 'CREATE TABLE kept AS SELECT earth() > 0; TABLE kept'), 't', 'the role owns its database');
like(as_role('template1', 'SELECT'), qr/rejects connection/, 'the rule has its effect');
unlike(join('', map { $cluster->log_text($_) } $cluster->names), qr/\$\(a\)/, 'no log has the password');

# -- nothing changes

on_primary(q{SELECT ha_config_set('work_mem', '5MB')});
on_primary(q{SELECT ha_config_replace(NULL, hba || E'host template0 all all reject\n', NULL, id)
    FROM ha_config_current});
my $before = state_of_cluster();
applies('it can be repeated', {});
like(apply({ settings => {} }, '--early', 1, "$dir/revision"), qr/\A0 revision 2 has replaced/, 'an old Job ends');
my @more = (roles => [ { name => $role }, { name => 'other' } ]);
for my $case (
    [ qr/shared_bufers/, settings => { shared_bufers => '32MB' } ],
    [ qr/12 apples/, settings => { shared_buffers => '12 apples' } ],
    [ qr/scrum/, hba => ['host all all all scrum'] ],
    [ qr/postgres/, hba => ['host all all all reject'] ],
    [ qr/"none" is not available.*HINT/s, databases => [ { name => 'b', owner => $role, extensions => ['none'] } ] ],
    [ qr/"absent" of "b" does not exist.*HINT/s, databases => [ { name => 'b', owner => 'absent' } ] ],
    [ qr/"b" of "other" does not exist.*HINT/s, roles => [ { name => $role }, { name => 'other', database => 'b' } ] ],
    [ qr/reserved/, roles => [ { name => $role }, { name => 'pg_other' } ] ])
{
    my ($cause, %changes) = @$case;
    like(apply({ @more, %changes }), qr/\A1 .*$cause/s, "it fails with $cause");
}
is(state_of_cluster(), $before, 'none of that has changed the configuration, a password or a server');
like(apply({ settings => { %{ $values{settings} }, log_statement => 'all' } }), qr/\A1 .*overridden/s,
    'it fails if an argument overrides a setting');
$cluster->must_run('mkdir', '-p', map { $cluster->data($_) . '/log/taken' } $cluster->names);
like(apply({ settings => { %{ $values{settings} }, logging_collector => 'on', log_filename => 'taken' } }),
    qr/\A1 .*did not start with the new settings.*rolled back/s, 'it fails if a server does not start with a setting');
$cluster->wait_whole;

my @only_owner = ('host private postgres all reject');
applies('a database may reject the superuser',
    { hba => \@only_owner, databases => [ { name => 'private', owner => $role } ] });
like(apply({ hba => \@only_owner, databases => [ { name => 'private', owner => $role, extensions => ['cube'] } ] }),
    qr/\A1 .*rejects connection.*HINT/s, '... unless it needs an extension');

# -- changed and removed values

my $old = $password;
$password = 'md5' . '0' x 32;
applies('a changed password', {});
is(as_role($database, 'TABLE kept'), 't', '... stays text, although it looks like a hash');
($password, $old) = ($old, $password);
like(as_role($database, 'TABLE kept'), qr/authentication failed/, '... and the old one fails');
$password = $old;

applies('without values', { settings => {}, hba => [], roles => [], databases => [] });
is(on_each(q{SELECT current_setting('shared_buffers'), current_setting('shared_preload_libraries')}),
    join(' ', ('128MB|pg_ha') x 3), 'the settings are reverted');
is(on_primary('SELECT settings || hba FROM ha_config_current'), "work_mem = '5MB'\nhost template0 all all reject\n",
    'manual changes stay');
is(as_role($database, 'SELECT earth() > 0 FROM kept'), 't', 'the role, its data and its extension stay');

on_primary(q{SELECT ha_config_set('pg_ha.backup_repository', 'main-1800000000-' || repeat('a', 24))});
applies('a value that the backups set too', { settings => { archive_timeout => 300 } });
applies('its removal', { settings => {} });
is(on_primary('SHOW archive_timeout'), '61s', "... brings back the backups' value");
$cluster->power_off;
done_testing();
