# SPDX-License-Identifier: PostgreSQL
#
# ha_health: each trouble is made, seen with its cure, and seen to be over.  Nothing is told of a server that is well.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaCluster;
use PgHaCtl;
use PgHaHttp;
use PgHaSession;
use Test::More;

my ($slow_flush, $wrong_clock) = map { ($ENV{PG_HA_BINDIR} // '') =~ s{bin$}{lib/$_.so}r } qw(slow_flush wrong_clock);
plan(skip_all => 'needs slow_flush.so and wrong_clock.so, as scripts/test has them') if grep { !-e } $slow_flush, $wrong_clock;
my $small = PgHaMounts::possible() ? "$ENV{PG_HA_TMP}/small" : undef;
PgHaMounts::small_file_system($small, '150m') if $small;

my $cluster = PgHaCluster->new(http => 1, segment_mb => 1, limit => 400, settings => <<'END');
max_connections = 20
max_prepared_transactions = 1
fsync = on
archive_mode = on
archive_command = 'true'
wal_keep_size = 10MB
max_wal_size = 10MB
min_wal_size = 2MB
pg_ha.wal_stall_timeout = 0
END

# A transaction that was prepared ten million others ago.  They need not be made: the counter can be set.
sub prepare_long_ago {
    $cluster->sql('london', q{BEGIN; INSERT INTO ledger VALUES (0, 0); PREPARE TRANSACTION 'forgotten'});
    $cluster->stop('london');
    my $next = 306 * 32768;    # begins a page of pg_xact, so that the server makes it
    $cluster->must_run("$cluster->{bindir}/pg_resetwal", '-x', $next, '-D', $cluster->data('london'));
    $cluster->start('london');
    $cluster->poll('london', 'SELECT ha_is_primary()', 't', 'london leads again');
}
{
    local $ENV{LD_PRELOAD} = $slow_flush;
    $cluster->start_all(\&prepare_long_ago);
}

sub archive_by {
    my ($command) = @_;
    $cluster->sql('london', $_) for "ALTER SYSTEM SET archive_command = '$command'", 'SELECT pg_reload_conf()', 'SELECT pg_switch_wal()';
}
sub value { return $cluster->sql($_[0], qq{SELECT coalesce(value::text, 'null') FROM ha_health WHERE "check" = '$_[1]'}); }
sub begins {
    my ($name, $check, $pattern, $what) = @_;
    $cluster->poll($name, qq{SELECT coalesce(problem || ' / ' || hint, '') FROM ha_health WHERE "check" = '$check'}, qr{^$pattern.* / \w.*\.$}, "$what: $check", 120);
    $cluster->poll($name, "SELECT count(*) FROM ha_events WHERE code = 'problem' AND reason ~ '^$pattern'", qr{^[1-9]}, '... with an event');
}
sub ends {
    my ($name, $check) = @_;
    $cluster->poll($name, qq{SELECT problem IS NULL AND hint IS NULL FROM ha_health WHERE "check" = '$check'}, 't', '... until it is over');
    $cluster->poll($name, "SELECT count(*) FROM ha_events WHERE code = 'problem_over' AND reason = '$check'", qr{^[1-9]}, '... with an event, too');
}

# -- a transaction that holds back vacuum, and nothing else

begins('london', 'vacuum_held_transactions', 'a prepared transaction holds back vacuum: 100\d{5} transactions', 'nobody has ended it');
like($cluster->sql('london', q{SELECT pg_sleep(1.5); SELECT problem FROM ha_health WHERE "check" = 'vacuum_held_transactions'}),
    qr/a prepared transaction/, '... and a query that runs meanwhile is not blamed');
$cluster->sql('london', q{ROLLBACK PREPARED 'forgotten'});
ends('london', 'vacuum_held_transactions');

$cluster->poll($_, 'SELECT count(*), count(problem) FROM ha_health', '13|0', "nothing troubles $_") for $cluster->names;
cmp_ok(abs(value('paris', 'clock_offset_seconds')), '<', 1, 'a standby compares clocks');
is(value('london', 'clock_offset_seconds'), 'null', 'with the primary, which has nobody to compare with');
is(value('paris', 'archive_failure_seconds'), 'null', 'a standby archives nothing');
is(value('paris', 'certificate_seconds_left'), 'null', 'without a certificate none expires');

my $port = $cluster->node('london')->{port};
my $open = PgHaSession->new($cluster, "port=$port user=postgres");
$open->ask('BEGIN');
$open->ask('SELECT txid_current()');
$cluster->sql('london', 'DO $$ BEGIN FOR i IN 1..3000 LOOP PERFORM txid_current(); COMMIT; END LOOP; END $$');
$cluster->poll('london', q{SELECT value BETWEEN 3000 AND 100000 FROM ha_health WHERE "check" = 'vacuum_held_transactions'}, 't', 'an open transaction counts, too');
$open->leave;
$cluster->poll('london', q{SELECT value < 100 FROM ha_health WHERE "check" = 'vacuum_held_transactions'}, 't', '... until it has ended');

# It is told after a minute, further down.
archive_by('false');
$cluster->poll('london', q{SELECT value > 1 FROM ha_health WHERE "check" = 'archive_failure_seconds'}, 't', 'the archive fails');

# -- a clock that is wrong, a certificate that expires

sub restart_rome { $cluster->stop('rome'); $cluster->start('rome'); }
{
    local @ENV{qw(LD_PRELOAD PG_HA_CLOCK_AHEAD)} = ($wrong_clock, 5);
    restart_rome();
}
begins('rome', 'clock_offset_seconds', 'this server.s clock is \d\.\d s ahead of the primary', 'rome is ahead of its time');
restart_rome();
$cluster->poll('rome', q{SELECT abs(value) < 1 AND problem IS NULL FROM ha_health WHERE "check" = 'clock_offset_seconds'}, 't', '... until its clock is right');

# Made so many days ago, for a year; its own authority.
sub certificate {
    my ($days_ago) = @_;
    my $files = "$cluster->{dir}/rome";
    local @ENV{qw(LD_PRELOAD PG_HA_CLOCK_AHEAD)} = ($wrong_clock, -86400 * $days_ago);
    $cluster->must_run(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 365 -subj /CN=rome -addext),
        'subjectAltName=IP:127.0.0.1', '-keyout', "$files.key", '-out', "$files.crt");
    return (ssl_cert_file => "$files.crt", ssl_key_file => "$files.key", ssl_ca_file => "$files.crt");
}
sub use_certificate {
    my %files = @_;
    $cluster->write_node_settings('rome', map { ("pg_ha.$_" => "'$files{$_}'") } keys %files);
    kill 'HUP', $cluster->postmaster('rome');
}
use_certificate(certificate(360));
begins('rome', 'certificate_seconds_left', 'this member.s certificate expires in [45]\.\d days', 'nobody has renewed it');
use_certificate(certificate(0));
ends('rome', 'certificate_seconds_left');

# -- connections

my @sessions = map { PgHaSession->new($cluster, "port=$port user=postgres") } 1 .. 18;
begins('london', 'connections_used_ratio', '1[89] of 20 connections are in use', 'hardly a connection is left');
like((PgHaHttp::ask($cluster, 'london', '/metrics'))[1], qr/^pg_ha_connections_used_ratio\{[^}]*\} 0\.9/m, '... in the metrics, too');
like(join(' ', map { $_->{problem} } @{ PgHaHttp::document($cluster, 'london', '/pg_ha')->{problems} }), qr/connections are in use/, '... and on the page');
my $ctl = PgHaCtl->new($cluster);
$ctl->comes_to_say(0, qr{london has a problem: .*connections are in use.*\. \w}, '... and pg_hactl status tells it', 'status', '-d', $ctl->conninfo('london'));
$_->leave for @sessions;
ends('london', 'connections_used_ratio');

# -- a disk that hangs, then commits that wait for standbys

my $held = $cluster->data('london') . '/pg_wal/held';
PgHaCluster::write_file($held, '');
my $writer = PgHaSession->new($cluster, "port=$port user=postgres");
$writer->begin('CREATE TABLE stalled (i int)');
begins('london', 'wal_stall_seconds', 'the disk of pg_wal has not answered', 'the disk hangs');
unlink $held or die $!;
ends('london', 'wal_stall_seconds');
$writer->answer(60);

PgHaCluster::write_file("${held}_new", '');
$writer->begin(q{DO $$ BEGIN FOR i IN 1..2 LOOP PERFORM pg_switch_wal(); INSERT INTO stalled VALUES (i); COMMIT; END LOOP; END $$});
$cluster->poll('london', q{SELECT value >= 2 FROM ha_health WHERE "check" = 'wal_stall_seconds'}, 't', 'also while a new segment is made', 20);
unlink "${held}_new" or die $!;
$writer->answer(60);
$writer->leave;

begins('london', 'archive_failure_seconds', 'archiving of \w{24} has failed for', 'no archive');
$cluster->poll('london', q{SELECT detail FROM ha_fitness WHERE name = 'london'}, qr/archive_command keeps failing/, 'which is a defect too');
archive_by('true');
ends('london', 'archive_failure_seconds');

$cluster->sql('london', q{ALTER SYSTEM SET pg_ha.wal_stall_timeout = '5s'});
$cluster->sql('london', 'SELECT pg_reload_conf()');
PgHaCluster::write_file($held, '');
PgHaSession->new($cluster, "port=$port user=postgres")->begin('INSERT INTO stalled VALUES (0)');
my $new = $cluster->wait_primary(qw(paris rome));
pass("$new takes over when the disk of the primary hangs for longer than is set");
unlink $held or die $!;
$cluster->wait_standby_of('london', $new);
$cluster->wait_whole;

my @standbys = grep { $_ ne $new } $cluster->names;
my ($third) = grep { $_ ne 'london' } @standbys;
$cluster->keep_standbys($new);
$cluster->hold_stream($new, $_) for @standbys;
$writer = PgHaSession->new($cluster, 'port=' . $cluster->node($new)->{port} . ' user=postgres');
$writer->begin('INSERT INTO stalled VALUES (1)');
begins($new, 'commit_wait_seconds', 'commits have waited for standbys', 'no standby confirms');

# -- a disk that is nearly full

SKIP: {
    skip 'a small file system needs root', 4 unless $small;
    $cluster->stop($third);
    my $wal = $cluster->data($third) . '/pg_wal';
    $cluster->must_run('mv', $wal, "$small/wal");
    symlink "$small/wal", $wal or die $!;
    $cluster->start($third);
    $cluster->must_run(qw(dd if=/dev/zero bs=1M count=137 status=none), "of=$small/ballast");
    begins($third, 'wal_disk_free_ratio', 'the disk of pg_wal has \d+ MB left', 'the disk is nearly full');
    unlink "$small/ballast" or die $!;
    ends($third, 'wal_disk_free_ratio');
}
done_testing;
