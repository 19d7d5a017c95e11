# SPDX-License-Identifier: PostgreSQL
#
# The status has the same verdict and warnings whichever member it asks. A near wraparound stop and an expired
# certificate are not healthy.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use JSON::PP qw(decode_json);
use PgHaCluster;
use PgHaCtl;
use Test::More;

my $cluster = PgHaCluster->new(limit => 600);
my $ctl = PgHaCtl->new($cluster);
my $dir = $cluster->dir;

# The certificate lasts 100 days, of which these are left.
sub issue {
    my ($directory, $days) = @_;
    local $ENV{LD_PRELOAD} = $cluster->{bindir} =~ s{bin$}{lib/wrong_clock.so}r;
    local $ENV{PG_HA_CLOCK_AHEAD} = ($days - 100) * 86_400;
    return $cluster->must_run('sh', '-ec', "cd $dir; umask 077; openssl req -x509 -newkey ec -pkeyopt "
            . "ec_paramgen_curve:P-256 -nodes -days 100 -subj /CN=db -keyout server.key -out server.crt;"
            . "mv server.key server.crt $directory");
}

# A forgotten slot holds vacuum back. The 1.7 billion transactions need not be made: the counter can be set.
sub age_behind_slot {
    $cluster->sql('london', q{SELECT pg_create_logical_replication_slot('forgotten', 'pgoutput')});
    $cluster->stop('london');
    $cluster->must_run("$cluster->{bindir}/pg_resetwal", '-x', 52_000 * 32_768, '-D', $cluster->data('london'));
    $cluster->start('london');
    return $cluster->poll('london', 'SELECT ha_is_primary()', 't', 'london is the primary again');
}

sub all_say {
    my ($status, $pattern, $what) = @_;
    $ctl->comes_to_say($status, $pattern, "$what, asked $_", 'status', '-d', $ctl->conninfo($_)) for $cluster->names;
    return;
}

sub wait_for_defects {
    my ($expected) = @_;
    my $defects = q{SELECT string_agg(name || reasons::text, ',' ORDER BY name) FROM ha_fitness WHERE reasons <> '{}'};
    $cluster->poll($_, $defects, $expected, "$_ knows the defects: $expected", 90) for $cluster->names;
    return;
}

$cluster->{settings} = "ssl = on\nwal_level = logical\nautovacuum = off\n";
$cluster->{given}{after_init} = sub { issue($cluster->data('london'), 90) };
$cluster->start_all(\&age_behind_slot);

wait_for_defects('london{wraparound_near}');
all_say(1, qr/^degraded.*london is near the wraparound stop.*age 170\d{7}.*vacuumdb.*slot "forgotten" holds back/s,
    'old transaction IDs');
$cluster->sql('london', q{SELECT pg_drop_replication_slot('forgotten')});
my $manual = PgHaCluster::from_tree('docs/troubleshooting.md');
my ($vacuum) = $manual =~ /## Writes stop to prevent wraparound.*?Run `(.*?)`/s;
$cluster->until_true(120, 'vacuum has frozen all databases', sub {
    $cluster->must_run(split(/ /, "$cluster->{bindir}/$vacuum -U postgres -h 127.0.0.1 -p"),
        $cluster->node('london')->{port});
    return $cluster->sql('london', 'SELECT max(age(datfrozenxid)) < 1e9 FROM pg_database') eq 't';
});
wait_for_defects('');

subtest 'multixacts count too' => sub {
    $cluster->sql('london', 'CREATE DATABASE shop');
    $cluster->sql('london', q{UPDATE pg_database SET datminmxid = '2500000000' WHERE datname = 'shop'});
    $cluster->poll('paris', q{SELECT detail FROM ha_fitness WHERE name = 'london'}, qr/database "shop" has the age 179/,
        'the defect names the database', 90);
    $cluster->sql('london', 'DROP DATABASE shop');
    wait_for_defects('');
};

subtest 'a certificate that will expire on a standby' => sub {
    issue($cluster->data('rome'), 2);
    all_say(0, qr/^healthy.*rome has a problem: the certificate for clients expires in 2\.0 days/s, 'a warning');
    my $status = decode_json(($ctl->run(qw(status --json -d), $ctl->conninfo('paris')))[1]);
    my @warned = grep { $_->{check} eq 'certificate_seconds_left' } @{ $status->{other_troubles} };
    is_deeply([ map { $_->{member} } @warned ], ['rome'], 'also for programs');
};

subtest 'an expired certificate' => sub {
    my ($expired, $valid) = split /\n/,
        $cluster->sql('london', 'SELECT name FROM ha_members WHERE NOT is_self ORDER BY node_id');
    issue($cluster->data($expired), -1);
    issue($cluster->data($valid), 90);
    wait_for_defects("$expired\{certificate_expired}");
    all_say(1, qr/^degraded.*! $expired reports that the certificate for clients has expired.*to fix certificate_exp/s,
        'a defect');
    $cluster->kill_everything('london');
    is($cluster->wait_primary($expired, $valid), $valid, 'the other standby is elected');

    $cluster->start('london');
    $cluster->wait_whole;
    $cluster->sql($valid, 'CREATE UNLOGGED TABLE carts ()');
    my $emptied = qr/empties the unlogged tables \(postgres: public[.]carts\)/;
    $ctl->comes_to_say(0, $emptied, 'the dry run of leave names the unlogged tables', qw(leave --dry-run -D),
        $cluster->data($valid));
    $cluster->sql($valid, 'SELECT ha_pause()');
    $cluster->stop($valid);
    $ctl->comes_to_say(0, qr/ordinary election of london/, 'pg_hactl failover prefers the other standby too',
        qw(failover --dry-run -d), $ctl->conninfo($expired));
    $ctl->says(0, $emptied, '... and names the unlogged tables', qw(failover --dry-run -d), $ctl->conninfo($expired));

    $cluster->sql($expired, $_) for q{ALTER SYSTEM SET pg_ha.ignored_checks = 'certificate_expired'},
        'SELECT pg_reload_conf()';
    $cluster->poll('london', "SELECT reasons FROM ha_fitness WHERE name = '$expired'", '{}', 'it can be ignored');
};

done_testing();
