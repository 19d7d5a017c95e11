# SPDX-License-Identifier: PostgreSQL
#
# Everything in the public interface of the last release still exists, unless the table "Changed behavior" of
# CHANGELOG.md names the old behavior, the new one, the gain and the upgrade step.  CONTRIBUTING.md has the forms of
# such a row.  The interface of this tree's own release exists without exception.
#
# test/releases/1.6/interface.txt has one fact per line.  To record such a list, run this file against the release's
# programs with PG_HA_RECORD set to the output file.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use Digest::SHA qw(sha256_hex);
use JSON::PP;
use List::Util qw(none pairs);
use PgHaCluster;
use PgHaCtl;
use PgHaHttp;
use PgHaPool;
use PgHaWire qw(message);
use Test::More;

my @released = split /\n/, PgHaCluster::from_tree('test/releases/1.6/interface.txt');
my @own = split /\n/, PgHaCluster::from_tree('test/releases/2.0/interface.txt');
my $changelog = PgHaCluster::read_file("$FindBin::Bin/../../CHANGELOG.md");

my $cluster = PgHaCluster->new(http => 1);
my $ctl = PgHaCtl->new($cluster);
$cluster->start_all;
$cluster->sql('london', q{SELECT ha_config_set('work_mem', '8MB')});    # so that the configuration has a history

# The documents describe a change of the primary only after one, and the router's counters show their labels only after
# they have counted something.
$cluster->sql('london', 'CREATE ROLE app LOGIN');
my $router = PgHaPool->new($cluster, 2, split => 1, options => [qw(--pool */postgres=session)]);
{
    PgHaWire->new($router->split_port)->must('SELECT 1');
    PgHaWire->dial($router->port)->request(message('', 'nonsense'));
    my $pinned = PgHaWire->new($router->port)->must('CREATE TEMPORARY TABLE t ()');
    my $interrupted = PgHaWire->new($router->port)->must('BEGIN');
    $interrupted->put(message('Q', "SELECT pg_sleep(600)\0"));
    $cluster->switch_over($cluster->wait_whole);
    $interrupted->answer;
    $pinned->query('SELECT 1');
}
my $primary = $cluster->wait_whole;

# A pool, with a backend that a pinned client keeps.
my $pooled = $router->client->must('CREATE TEMPORARY TABLE t ()');

# Only pg_ha itself uses these objects.
my $internal = join '|', qw(ha_request_challenge ha_authorize_request ha_run_request ha_data_files ha_page_digests
    ha_flush_wal ha_drill_table ha_backup_probe ha_backup_record ha_set_replication_password ha_set_replication_tls
    ha_config_newest ha_config_peer ha_config_record ha_config_store ha_backup_store ha_job_store);

sub sql_facts {
    return grep { !/^\w+ (?:$internal)\b/ } split /\n/, $cluster->sql($primary, <<'END');
WITH member AS (SELECT objid FROM pg_depend JOIN pg_extension e ON e.oid = refobjid WHERE extname = 'pg_ha'),
     routine AS (SELECT * FROM pg_proc WHERE oid IN (TABLE member)),
     relation AS (SELECT * FROM pg_class WHERE oid IN (TABLE member))
SELECT format('function %s kind %s returns %s%s', oid::regprocedure, prokind, CASE WHEN proretset THEN 'setof ' END,
              prorettype::regtype) FROM routine
UNION ALL
SELECT format('function %s parameter %s %s %s %s%s', oid::regprocedure, n, coalesce(proargmodes[n], 'i'), name,
              coalesce(proallargtypes[n], proargtypes[n - 1])::regtype,
              ' default ' || pg_get_function_arg_default(oid, n::int))
FROM routine, unnest(proargnames) WITH ORDINALITY a (name, n)
UNION ALL
SELECT format('function %s granted to %s', oid::regprocedure, who)
FROM routine, unnest('{public,pg_monitor,ha_operator}'::text[]) who WHERE has_function_privilege(who, oid, 'EXECUTE')
UNION ALL
SELECT format('view %s column %s %s %s', relname, attnum, attname, atttypid::regtype)
FROM relation JOIN pg_attribute ON attrelid = relation.oid
UNION ALL
SELECT format('view %s granted to %s', relname, who)
FROM relation, unnest('{pg_monitor,ha_operator}'::text[]) who WHERE has_table_privilege(who, oid, 'SELECT')
UNION ALL
SELECT format('setting %s %s %s', name, property, value)
FROM pg_settings, LATERAL (VALUES ('type', vartype), ('context', context), ('unit', unit), ('min', min_val),
                                  ('max', max_val), ('default', coalesce(nullif(boot_val, ''), 'empty'))
                           UNION ALL SELECT 'value', unnest(enumvals)) p (property, value)
WHERE name LIKE 'pg\_ha.%' AND value IS NOT NULL
END
}

# The scripts that CREATE EXTENSION and ALTER EXTENSION read.
sub script_facts {
    my $share = $cluster->sql($primary, q{SELECT setting FROM pg_config WHERE name = 'SHAREDIR'});
    my @scripts = glob "$share/extension/pg_ha--*.sql";
    return map { 'script ' . s{.*/}{}r . ' sha256 ' . sha256_hex(PgHaCluster::read_file($_)) } @scripts;
}

sub key_paths {
    my ($path, $value) = @_;
    return map { key_paths("$path\[]", $_) } @$value if ref $value eq 'ARRAY';
    return if ref $value ne 'HASH';
    my %is_member = map { $_ => 1 } $cluster->names;
    return map {
        my $step = $is_member{$_} ? "$path.MEMBER" : "$path.$_";
        ($step, key_paths($step, $value->{$_}));
    } keys %$value;
}

# The text has any number of JSON documents.
sub json_facts {
    my ($source, $text) = @_;
    return map { key_paths("json $source ", $_) } JSON::PP->new->incr_parse($text);
}

sub option_facts {
    my ($command, $help) = @_;
    return map { "$command $_" } map { /(--?[a-zA-Z][\w-]*)/g } $help =~ /^  (-\w \[ \S+|-\S+)/mg;
}

# Of each subcommand, such as "backup now", and of its group.
sub command_facts {
    my @names = ($ctl->run('--help'))[1] =~ /^  pg_hactl ([a-z]+(?: [a-z]+)*)/mg;
    my %commands = map { ($_ => 1, s/ .*//r => 1) } @names;
    my @facts;
    for my $command (sort keys %commands) {
        my ($status, $help) = $ctl->run(split(/ /, $command), '--help');
        push @facts, "pg_hactl $command" if $status == 0;
        push @facts, option_facts("pg_hactl $command", $help);
    }
    my @members = ('-d', $ctl->conninfo);
    my %arguments = (status => \@members, events => \@members, uri => \@members,
        doctor => [ '-D', $cluster->data($primary) ], switchover => [ @members, '--dry-run' ],
        watch => [ @members, qw(--count 1) ], 'config show' => \@members, 'config history' => \@members);
    for my $command (grep { $commands{$_} } sort keys %arguments) {
        my (undef, $json) = $ctl->run(split(/ /, $command), '--json', @{ $arguments{$command} });
        push @facts, json_facts("pg_hactl $command", $json);
    }
    return @facts;
}

sub metric_facts {
    my ($text) = @_;
    my @facts = map { "metric $_" } $text =~ /^# TYPE (\w+ \w+)$/mg;
    while ($text =~ /^(\w+)\{(.*)\} /mg) {
        my ($name, $labels) = ($1, $2);
        next if $name =~ /^pg_ha_member_(?:\w+_pressure_ratio|starved|disk_\w+|commit_seconds)$/;    # may lack samples
        push @facts, map { "metric $name label $_" } $labels =~ /(\w+)="/g;
    }
    return @facts;
}

# A server does not list its routes, so the documented and the recorded ones are tried.
sub http_facts {
    my %routes = map { $_ => 1 } PgHaCluster::from_tree('docs/reference/http.md') =~ m{`(/[a-z_-]*)`}g,
        map { /^route (\S+)$/ } @released;
    my @facts;
    for my $name ($cluster->names) {
        for my $route (sort keys %routes) {
            my ($status, $body) = PgHaHttp::ask($cluster, $name, $route);
            next if $status != 200 && $status != 503;
            push @facts, "route $route";
            push @facts, json_facts($route, $body) if $body =~ /^[\[{]/;
            push @facts, metric_facts($body) if $route eq '/metrics';
        }
    }
    return @facts;
}

sub router_facts {
    my $help = $cluster->must_run("$cluster->{bindir}/pg_ha_router", '--help');
    my @routes = grep { $router->http_get($_) =~ m{\AHTTP/1.1 200 } } qw(/health /metrics);
    return (option_facts('pg_ha_router', $help), (map { "pg_ha_router route $_" } @routes),
        (map { "pg_ha_router $_->[0] default $_->[1]" } pairs($help =~ /^  (--\S+) \S+ \(=([^)]+)\)/mg)),
        metric_facts($router->metrics));
}

sub console_facts {
    return map {
        my $table = $_;
        map { "console $table column $_" } map { keys %$_ } $router->show($table);
    } qw(POOLS STATS STATS_TOTALS CLIENTS SERVERS DATABASES LISTS CONFIG VERSION);
}

my %present;

sub collect {
    $present{$_} = 1 for sql_facts(), script_facts(), command_facts(), http_facts(), router_facts(),
        console_facts();
    return;
}

# The rows of the newest release's table, each as [old behavior, new behavior, gain, upgrade step].
sub changed_behavior {
    my ($text) = @_;
    my (undef, $newest) = split /^## /m, $text;
    my ($section) = $newest =~ /^### Changed behavior\n(.*?)(?=^#|\z)/ms or return;
    my (undef, undef, @rows) = $section =~ /^[|](.*)/mg;
    return map { [ map { s/^\s+|\s+$//gr } split /(?<!\\)[|]/ ] } @rows;
}

sub is_complete {
    my ($row) = @_;
    return @$row == 4 && none { !/\w/ } @$row;
}

# Whether the fact is about this item, or about a part of it.
sub concerns {
    my ($fact, $item) = @_;
    return $fact =~ /^(?:(?:setting|function|view|metric|route|json|console) )?\Q$item\E(?:$|[ .\[])/;
}

# A change explains a missing fact only if this tree is as the change says.
sub explains {
    my ($change, $fact) = @_;
    if (my ($item) = $change =~ /^`([^`]+)` is removed\b/) {
        return concerns($fact, $item) && none { concerns($_, $item) } keys %present;
    }
    my ($property, $item, $value) = $change =~ /^The (default|type|context|unit|min|max) of `([^`]+)` is now `([^`]+)`/
        or return 0;
    my ($subject) = $fact =~ /^((?:setting )?\Q$item\E $property) / or return 0;
    return $present{"$subject $value"};
}

# The facts of a release that this tree lacks, and that no row of the changelog explains.
sub unexplained {
    my ($text, @facts) = @_;
    my @changes = map { $_->[1] } grep { is_complete($_) } changed_behavior($text);
    return grep {
        my $fact = $_;
        !$present{$fact} && none { explains($_, $fact) } @changes;
    } @facts;
}

# Some keys and metrics appear only after a worker has taken its first measurement.
my $deadline = time + ($ENV{PG_HA_RECORD} ? 20 : 60);
collect();
if ($ENV{PG_HA_RECORD}) {
    collect() while time < $deadline;
    PgHaCluster::write_file($ENV{PG_HA_RECORD}, join '', map { "$_\n" } sort keys %present);
    done_testing();
    exit 0;
}

collect() while time < $deadline && (unexplained($changelog, @released) || grep { !$present{$_} } @own);

cmp_ok(scalar @released, '>', 100, 'the interface of 1.6 is recorded');
is(join("\n", unexplained($changelog, @released)), '', 'all of it is there, except documented changes');
is_deeply([ grep { !is_complete($_) } changed_behavior($changelog) ], [], 'each change has all four cells');
cmp_ok(scalar @own, '>', 100, 'the interface of 2.0 is recorded');
is(join("\n", grep { !$present{$_} } @own), '', 'all of it is there');

# A released script has no documented changes. Databases of one version must be the same, whichever release made them.
my @scripts = grep { /^script / } @released;
is(scalar @scripts, 8, 'the released update scripts are recorded, and the two base scripts of the tests');
is_deeply([ grep { !$present{$_} } @scripts ], [], 'no released SQL script has changed');

# -- negative controls
$cluster->sql($primary, 'ALTER VIEW ha_links RENAME COLUMN rtt TO round_trip');
delete @present{ grep { /^view / } keys %present };
collect();
is_deeply([ unexplained($changelog, @released) ], ['view ha_links column 3 rtt interval'],
    'a renamed column is detected');

# -- the rows of an invented changelog, for a tree with two changed defaults, and without one setting and one option
my @defaults = ('setting pg_ha.a default off', 'pg_ha_router --lag default 16');
my @removed = ('setting pg_ha.b type enum', 'setting pg_ha.b default off', 'pg_hactl drill --to');
my @kept = ('setting pg_ha.a type enum', 'setting pg_ha.bc type enum', 'pg_ha_router --lag', 'pg_hactl drill');
%present = map { $_ => 1 } @kept, 'setting pg_ha.a default error', 'pg_ha_router --lag default 8';

sub section {
    my ($version, @rows) = @_;
    return "## $version\n\n### Changed behavior\n\n"
        . "| old behavior | new behavior | gain | upgrade step |\n|---|---|---|---|\n"
        . join '', map { "| $_ |\n" } @rows;
}

sub explained_by {
    my ($text) = @_;
    my %is_left = map { $_ => 1 } unexplained($text, @defaults, @removed, @kept);
    return [ grep { !$is_left{$_} } @defaults, @removed ];
}

my $new_default = 'The default of `pg_ha.a` is now `error`.';
for (
    [ 'a new default', "Off. | $new_default | Safer. | Set it.", $defaults[0] ],
    [ "an option's default", '16. | The default of `pg_ha_router --lag` is now `8`. | Safer. | Set it.', $defaults[1] ],
    [ 'a removed setting', 'It existed. | `pg_ha.b` is removed. | Simpler. | Reset it.', @removed[ 0, 1 ] ],
    [ 'a removed option', 'It existed. | `pg_hactl drill --to` is removed. | Simpler. | Omit it.', $removed[2] ],
    [ 'no old behavior', "| $new_default | Safer. | Set it." ],
    [ 'no gain', "Off. | $new_default | | Set it." ],
    [ 'no step', "Off. | $new_default | Safer. | -" ],
    [ 'three cells', "Off. | $new_default | Safer." ],
    [ 'five cells', "Off. | $new_default | Safer. | Set it. | Reload." ],
    [ 'the form as its old behavior', "$new_default | Errors. | Safer. | Set it." ],
    [ 'another value', 'Off. | The default of `pg_ha.a` is now `on`. | Safer. | Set it.' ],
    [ 'another property', 'Off. | The type of `pg_ha.a` is now `enum`. | Safer. | Set it.' ],
    [ 'a default for a removed setting', 'Off. | The default of `pg_ha.b` is now `error`. | Safer. | Set it.' ],
    [ 'a removal for a new default', 'It existed. | `pg_ha.a` is removed. | Simpler. | Reset it.' ],
    [ 'a removal of the whole for a part', 'It existed. | `pg_hactl drill` is removed. | Simpler. | Omit it.' ],
    [ 'a mere mention', 'Sessions stayed. | `pg_ha.a` and `pg_ha.b` end more sessions. | Safer. | Reconnect.' ],
) {
    my ($what, $row, @facts) = @$_;
    is_deeply(explained_by(section('9.0', $row)), \@facts, "a row with $what explains " . @facts . ' facts');
}
my $row = "Off. | $new_default | Safer. | Set it.";
is_deeply(explained_by(section('9.0') . section('8.0', $row)), [], 'a row of an earlier release explains nothing');
is_deeply(explained_by(section('9.0') . "\n### New\n\n| $row |\n"), [], 'nor does a row of another table');
done_testing();
