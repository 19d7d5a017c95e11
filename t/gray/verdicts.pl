# SPDX-License-Identifier: PostgreSQL
#
# A verdict does no more harm than its fault. One broken database leaves the primary in service, standbys with a small
# defect replace a primary that hangs, and each verdict can be cleared or overridden.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use PgHaCluster;
use PgHaCtl;
use PgHaPages qw(overwrite_page);
use PgHaScenes;
use Test::More;

my $cluster = PgHaCluster->new(limit => 600, settings => "pg_ha.unfit_primary_timeout = 2s\nautovacuum = off\n");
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

# -- one database fails every login, and no other client logs in
$cluster->sql('london', 'CREATE DATABASE unused STRATEGY file_copy', 60);
my $oid = $cluster->sql('london', q{SELECT oid FROM pg_database WHERE datname = 'unused'});
my $index = $cluster->sql('london', q{SELECT pg_relation_filenode('pg_class_oid_index')});
overwrite_page($cluster->data('london') . "/base/$oid/$index", 0, 'x');
my $log = $cluster->log_size('london');
for (1 .. 4) {
    like(log_in_to_unused('london'), qr/FATAL: +invalid page/, 'a login to the broken database fails') for 1 .. 3;
    promoted_within($cluster, 1, @standbys);    # for several heartbeats
}
unlike($cluster->log_text('london', $log), qr/logins_fail/, 'the primary stays in service');
is($cluster->wait_primary, 'london', '... and keeps its role') or $cluster->give_up('london has switched over');

# -- the server's own login confirms the defect, and clears it although no client gets in
$cluster->poll('rome', "SELECT count(*) FROM pg_database WHERE oid = $oid", 1, 'rome has the database');
my $template = $cluster->sql('rome', q{SELECT oid FROM pg_database WHERE datname = 'template0'});
my $template_index = $cluster->data('rome') . "/base/$template/$index";
my $sound = PgHaCluster::read_file($template_index);
overwrite_page($_, 0, 'x') for $template_index, $cluster->data('rome') . "/base/$oid/$index";

sub rome_fails_logins {
    log_in_to_unused('rome') for 1 .. 3;
    return $cluster->sql('london', defects_of('rome')) =~ /logins_fail/;
}
$cluster->until_true(60, 'rome reports logins_fail', \&rome_fails_logins);
pass('a server that fails its own login too serves no clients');
PgHaCluster::write_file($template_index, $sound);
$cluster->until_true(60, 'the defect ends', sub { !rome_fails_logins() });
pass('... until that login succeeds');
$cluster->sql('london', 'DROP DATABASE unused');
$cluster->sql($_, 'SELECT ha_clear_damage()') for qw(london rome);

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
my $new = promoted_within($cluster, 60, @standbys);
kill 'CONT', $cluster->postmaster('london');
ok($new, 'a standby with a damaged page replaces a primary that serves no clients');
$new = $cluster->wait_primary(@standbys);
$cluster->ledger->wait(20, 'on the new primary', $new);
$cluster->ledger->verify($new);

done_testing();
