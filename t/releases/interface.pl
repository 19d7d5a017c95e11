# SPDX-License-Identifier: PostgreSQL
#
# Everything in the public interface of an earlier release still exists.  test/VERSION/interface.txt has one fact per
# line.  To record such a list, run this file against the release's programs with PG_HA_RECORD set to the output
# file.  The list of 1.0 was derived from that release's SQL script and source instead.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use Digest::SHA qw(sha256_hex);
use JSON::PP;
use PgHaCluster;
use PgHaCtl;
use PgHaHttp;
use Test::More;

# Each is an upgrade step in docs/upgrades.md.
my %changed_since = (
    '1.0' => [
        'setting pg_ha.fence_wait default 5000',
        'setting pg_ha.fence_wait min 0',
        'setting pg_ha.lease_duration default 2000',
        'setting pg_ha.lease_duration max 60000',
        'setting pg_ha.lease_duration min 300',
        'setting pg_ha.lease_duration type integer',
        'setting pg_ha.lease_duration unit ms',
    ],
    '1.1' => ['setting pg_ha.wal_stall_timeout default 30'],
);
my %released = map { $_ => [ split /\n/, PgHaCluster::from_tree("test/$_/interface.txt") ] } keys %changed_since;

my $cluster = PgHaCluster->new(http => 1);
my $ctl = PgHaCtl->new($cluster);
$cluster->start_all;
$cluster->switch_over('london');    # so that the documents describe a change of the primary
my $primary = $cluster->wait_whole;

sub sql_facts {
    return split /\n/, $cluster->sql($primary, <<'END');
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
FROM routine, unnest('{public,pg_monitor}'::text[]) who WHERE has_function_privilege(who, oid, 'EXECUTE')
UNION ALL
SELECT format('view %s column %s %s %s', relname, attnum, attname, atttypid::regtype)
FROM relation JOIN pg_attribute ON attrelid = relation.oid
UNION ALL
SELECT format('view %s granted to pg_monitor', relname) FROM relation
WHERE has_table_privilege('pg_monitor', oid, 'SELECT')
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
    my @scripts = grep { !/--1\.0\.sql$/ } glob "$share/extension/pg_ha--*.sql";    # 1.1 changed its layout
    return map { 'script ' . s{.*/}{}r . ' sha256 ' . sha256_hex(PgHaCluster::read_file($_)) } @scripts;
}

sub key_paths {
    my ($path, $value) = @_;
    return map { key_paths("$path\[]", $_) } @$value if ref $value eq 'ARRAY';
    return map { ("$path.$_", key_paths("$path.$_", $value->{$_})) } keys %$value if ref $value eq 'HASH';
    return;
}

# The text has any number of JSON documents.
sub json_facts {
    my ($source, $text) = @_;
    return map { key_paths("json $source ", $_) } JSON::PP->new->incr_parse($text);
}

sub command_facts {
    my %commands = map { $_ => 1 } ($ctl->run('--help'))[1] =~ /^  pg_hactl ([a-z]+)/mg;
    my @facts;
    for my $command (sort keys %commands) {
        my ($status, $help) = $ctl->run($command, '--help');
        push @facts, "pg_hactl $command" if $status == 0;
        push @facts, map { "pg_hactl $command $_" } map { /(--?[a-zA-Z][\w-]*)/g } $help =~ /^  (-\w \[ \S+|-\S+)/mg;
    }
    my @members = ('-d', $ctl->conninfo);
    my %arguments = (status => \@members, events => \@members, uri => \@members,
        doctor => [ '-D', $cluster->data($primary) ]);
    for my $command (grep { $commands{$_} } sort keys %arguments) {
        push @facts, json_facts("pg_hactl $command", ($ctl->run($command, '--json', @{ $arguments{$command} }))[1]);
    }
    return @facts;
}

sub metric_facts {
    my ($text) = @_;
    my @facts = map { "metric $_" } $text =~ /^# TYPE (\w+ \w+)$/mg;
    while ($text =~ /^(\w+)\{(.*)\} /mg) {
        my ($name, $labels) = ($1, $2);
        push @facts, map { "metric $name label $_" } $labels =~ /(\w+)="/g;
    }
    return @facts;
}

# A server does not list its routes, so the documented and the recorded ones are tried.
sub http_facts {
    my %routes = map { $_ => 1 } PgHaCluster::from_tree('docs/reference/http.md') =~ m{`(/[a-z_-]*)`}g,
        map { /^route (\S+)$/ } map { @$_ } values %released;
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

my %present;
sub collect { $present{$_} = 1 for sql_facts(), script_facts(), command_facts(), http_facts(); return; }

sub missing {
    my ($version) = @_;
    return grep { !$present{$_} } @{ $released{$version} };
}

collect();
if ($ENV{PG_HA_RECORD}) {
    PgHaCluster::write_file($ENV{PG_HA_RECORD}, join '', map { "$_\n" } sort keys %present);
    done_testing();
    exit 0;
}

# Some keys and metrics appear only after a worker has taken its first measurement.
my $deadline = time + 20;
collect() while missing('1.1') && time < $deadline;

for my $version (sort keys %released) {
    cmp_ok(scalar @{ $released{$version} }, '>', 100, "the interface of $version is recorded");
    is_deeply([ missing($version) ], $changed_since{$version}, "all of $version is there, except documented changes")
        or diag(join "\n", 'missing:', missing($version));
}

# -- negative control
$cluster->sql($primary, 'ALTER VIEW ha_links RENAME COLUMN rtt TO round_trip');
delete @present{ grep { /^view / } keys %present };
collect();
is_deeply([ missing('1.1') ], [ @{ $changed_since{'1.1'} }, 'view ha_links column 3 rtt interval' ],
    'a renamed column is detected');
done_testing();
