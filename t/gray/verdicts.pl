# SPDX-License-Identifier: PostgreSQL
#
# A verdict does no more harm than its fault. A primary yields only to a standby that lacks its damage, never to a
# damaged copy, and each verdict can be cleared or overridden.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use PgHaCtl;
use PgHaPages qw(overwrite_page);
use PgHaScenes;
use Test::More;

my $cluster = PgHaCluster->new(limit => 600, settings => "autovacuum = off\n");
my $ctl = PgHaCtl->new($cluster);
$cluster->start_all;
my @standbys = qw(paris rome);

sub defects_of { return "SELECT array_to_string(reasons, ',') FROM ha_fitness WHERE name = '$_[0]'"; }

sub mark_standbys {
    for my $name (@standbys) {
        $cluster->sql($name, q{SELECT ha_report_damage('heap tuple lacks matching index tuple')});
        $cluster->poll('london', defects_of($name), 'data_damaged', "$name is marked");
    }
    return;
}

sub log_in_to_unused {
    my ($name) = @_;
    my $address = 'postgresql://postgres@' . $cluster->addresses($name) . '/unused';
    return (PgHaCluster::run_command(30, "$cluster->{bindir}/psql", '-Xqc', 'SELECT', $address))[2];
}

# -- one database fails every login on all members, and clients try only the primary
# It allows no connection until it is damaged, or the schema check could read the sound page into a buffer.
$cluster->sql('london', 'CREATE DATABASE unused STRATEGY file_copy ALLOW_CONNECTIONS false', 60);
my $oid = $cluster->sql('london', q{SELECT oid FROM pg_database WHERE datname = 'unused'});
my $index = $cluster->sql('london', q{SELECT pg_relation_filenode('pg_class_oid_index')});
$cluster->poll($_, "SELECT count(*) FROM pg_database WHERE oid = $oid", 1, "$_ has the database") for @standbys;
my %index_on = map { $_ => $cluster->data($_) . "/base/$oid/$index" } $cluster->names;
my $sound = PgHaCluster::read_file($index_on{london});
overwrite_page($_, 0, 'x') for values %index_on;
$cluster->sql('london', 'ALTER DATABASE unused ALLOW_CONNECTIONS true');
like(log_in_to_unused('london'), qr/FATAL: +invalid page/, 'a login to the broken database fails');
$cluster->poll('london', defects_of($_), qr/logins_fail/, "$_ has repeated that login") for $cluster->names;
is(promoted_within($cluster, 8, @standbys), undef, 'the primary keeps its role')
    or $cluster->give_up('london has switched over');

# -- the server's own login clears the defect although no client tries again
PgHaCluster::write_file($_, $sound) for values %index_on;
$cluster->poll('london', defects_of($_), 'data_damaged', "logins_fail ends on $_", 60) for $cluster->names;
$cluster->sql('london', 'DROP DATABASE unused');
$cluster->sql($_, 'SELECT ha_clear_damage()') for $cluster->names;

# -- a comparison that finds no difference clears the marks
mark_standbys();
$ctl->says(0, qr/paris has the same data/, 'verify passes', 'verify', '-d', $ctl->conninfo);
$cluster->poll('london', defects_of($_), '', "... and clears the mark of $_", 10) for @standbys;

# -- a primary that was compared with no standby keeps its mark
sub delay_standbys {
    my ($delay) = @_;
    for my $name (@standbys) {
        $cluster->sql($name, $_) for "ALTER SYSTEM SET recovery_min_apply_delay = '$delay'", 'SELECT pg_reload_conf()';
        $cluster->poll($name, 'SHOW recovery_min_apply_delay', $delay, "$name has a delay of $delay");
    }
    return;
}
$cluster->sql('london', $_) for 'SELECT ha_pause()', q{SELECT ha_report_damage('invalid page')};
$cluster->poll('london', defects_of('london'), 'data_damaged', 'london is marked');
delay_standbys('1ms');
$ctl->says(3, qr/paris was not compared.*rome was not compared/s, 'verify compares nothing', 'verify', '-d',
    $ctl->conninfo);
is($cluster->sql('london', 'SELECT ha_clear_damage()'), 't', '... and leaves the mark');
delay_standbys(0);
$cluster->poll('london', defects_of('london'), '', 'an operator has cleared it');
$cluster->sql('london', 'SELECT ha_resume()');

# -- an operator overrides a verdict
mark_standbys();
my $obstacle = q{SELECT coalesce(obstacle, 'none') FROM ha_switchover_check('paris')};
like($cluster->sql('london', $obstacle), qr/paris has damaged data/, 'a sound primary does not hand over to paris');
for my $case ([ q{'data_damaged'}, qr/\Anone\z/ ], [ q{''}, qr/paris has damaged data/ ]) {
    my ($ignored, $expected) = @$case;
    $cluster->sql('paris', $_) for "ALTER SYSTEM SET pg_ha.ignored_checks = $ignored", 'SELECT pg_reload_conf()';
    $cluster->poll('london', $obstacle, $expected, "with pg_ha.ignored_checks = $ignored there");
}

# -- both standbys are marked, and the primary hangs
$cluster->ledger->start;
$cluster->ledger->wait(20, 'before the primary hangs');
kill 'STOP', $cluster->postmaster('london');
$cluster->poll('paris', defects_of('london'), qr/postmaster_hangs/, 'the primary serves no new clients');
is(promoted_within($cluster, 12, @standbys), undef, 'it yields to no damaged copy');
is($cluster->sql('paris', 'SELECT failover_possible FROM ha_cluster'), 'f', '... and no failover is promised');
$cluster->sql('paris', $_) for q{ALTER SYSTEM SET pg_ha.ignored_checks = 'data_damaged'}, 'SELECT pg_reload_conf()';
my $new = promoted_within($cluster, 60, @standbys);
kill 'CONT', $cluster->postmaster('london');
is($new, 'paris', '... until an operator accepts the damage');
$new = $cluster->wait_primary(@standbys);
$cluster->ledger->wait(20, 'on the new primary', $new);
$cluster->ledger->verify($new);

done_testing();
