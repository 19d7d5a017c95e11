# SPDX-License-Identifier: PostgreSQL
#
# A whole Patroni site migrates as docs/migration.md prints it, fails over, and returns. Its clients keep their
# addresses, its policy is taken over, and neither manager leaves a slot or a setting that harms the other.
# "scripts/soak migration" is the long form, which pauses before each command and limits the clients' pauses.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use PgHaPatroniSite;
use PgHaSafety;
use Test::More;
use Time::HiRes qw(sleep time);

if (my $reason = PgHaPatroniSite::unavailable()) { plan(skip_all => $reason); }
my $pause = $ENV{PG_HA_PAUSE} // 0;
my @servers = @PgHaPatroniSite::servers;
my $site = PgHaPatroniSite->new(limit => 1800 + 30 * $pause);
my $major = $site->major;
$site->build_site($ENV{PG_HA_PATRONI} // 4);
$site->start_writers;

sub all_write { return is(join(', ', $site->stuck_writers), '', "all clients write $_[0]") || die "stuck\n"; }
sub slots_on { return $site->psql(q{SELECT 'slots:', string_agg(slot_name, ' ') FROM pg_replication_slots} . $_[0]); }

# The manual's db1 is the current primary. `hooks` has pairs of a pattern and of what follows such a command.
# Returns the output by host.
sub follow {
    my ($heading, $primary, %hooks) = @_;
    my @standbys = grep { $_ ne $primary } @servers;
    my %hosts = ('the primary' => [$primary], 'each standby' => \@standbys, 'every host' => \@servers,
        map { ("${_}'s host" => ['db4']) } qw(HAProxy PgBouncer));
    my ($began, %output) = time;
    for my $line (map { $_->{text} } PgHaManual::commands_of('docs/migration.md', $heading)) {
        my ($command, $place) = $line =~ /^(.*?) +# on ([^,;]+)/ or die "no host is named: $line\n";
        $command =~ s/\bdb1\b/$primary/g;
        $command =~ s/\b15\b/$major/g;
        $command =~ s/10[.]0[.]0[.]100/$PgHaPatroniSite::vip/;
        $command .= ' --restart' if $command =~ /^pg_hactl (create|join db1)$/;    # the answer to the prompt
        sleep $pause;
        $output{$_} .= $site->type($_, $command) for @{ $hosts{$place} };
        $hooks{$_}->() for grep { $line =~ /$_/ } sort keys %hooks;
        all_write('after that');
    }
    for my $client (sort keys %PgHaPatroniSite::address_of) {
        my $seconds = sprintf '%.1f', PgHaPatroniSite::longest_pause($client, $began);
        note("$heading: the longest pause through $client was $seconds s");
        cmp_ok($seconds, '<=', 10, "... which is within the limit") if $pause;
    }
    safety(is($site->missing_rows($primary), 0, "$heading: no acknowledged row is lost"));
    return %output;
}

sub commit_waits_without_standbys {
    my ($primary, $stop, $start) = @_;
    $site->type($_, $stop) for grep { $_ ne $primary } @servers;
    my $insert = $site->psql(q{INSERT INTO ledger VALUES ('alone', 0)});
    isnt($site->run($primary, "timeout 8 $insert")->{status}, 0, 'without a standby, no commit is acknowledged');
    $site->type($_, $start) for grep { $_ ne $primary } @servers;
    return all_write('with the standbys back');
}

all_write('under Patroni');
$site->wait_for('db4', 'echo show stat | socat - /run/haproxy/admin.sock', qr/^replicas,db2,.*,UP,/m, 'db2 is checked');
is(join(' ', $site->readers), 'db2', 'control: the tagged standby gets no readers');

# -- to pg_ha

my %output = follow('Migrating from Patroni', 'db1', '--now patroni ' => sub {
    my $key = "http://db4:2379/v2/keys/postgresql-common/$major-main/leader";
    $site->wait_for('db4', "curl -s $key", qr/"errorCode":100/, "Patroni's leader key has expired");
    is(join(' ', $site->readers), 'db2', 'readers are still served');
});
my ($dry_run) = $output{db1} =~ /\A(.*would make this server the primary)/s;
like($dry_run, $_, "the dry run says $_") for qr/min_sync_standbys = 1/, qr/http_port = 8008/,
    qr/commits do not wait meanwhile/;
my $copies_slots = $major >= 17;
is($dry_run =~ /will lose these (?:logical )?replication slots: reader/ ? 1 : 0, $copies_slots ? 0 : 1,
    '... and warns of the logical slot if a failover loses it');
unlike(join('', values %output), qr/rep-pass/, "no password of Patroni's file is printed");
if (!$copies_slots) {
    $site->wait_for('db2', 'pg_hactl status', qr/\Adegraded: .*may lose these [^:]*: reader/s, 'it is at risk');
    $site->type('db1', PgHaManual::code_of('docs/replication-slots.md', 'Logical slots that do not fail over',
        qr/ignored_checks/));
}
$site->wait_for('db2', 'pg_hactl status', qr/\Ahealthy: primary db1(?!.*may lose)/s, 'it is healthy');
is($site->sql($_, 'SHOW pg_ha.min_sync_standbys'), 1, "$_ is strict") for @servers;
is($site->sql('db3', 'SHOW pg_ha.failover_priority'), 0, 'the tagged standby is the last successor');
like($site->type('db3', 'curl -s db3:8008/patroni'), qr/^(?=.*"rack": ?"b")(?=.*"scope": ?"$major-main")/s,
    'the scope and the custom tags are kept');
is($site->type('db4', "curl -s -o /dev/null -w '%{http_code}' $_->[0]:8008/replica"), $_->[1], "$_->[0]: /replica")
    for [ db2 => 200 ], [ db3 => 503 ];
my %has_reader = (db1 => 1, db2 => $copies_slots);
$site->wait_for($_, slots_on(q{ WHERE slot_name !~ '^pg_ha_'}), $has_reader{$_} ? qr/[|]reader$/ : qr/[|]$/,
    "$_ has no slot of Patroni") for @servers;
$site->stop_writers;
$site->wait_for('db4', $site->psql('SELECT count(*) FROM ledger'),
    qr/^${\ $site->sql('db1', 'SELECT count(*) FROM ledger')}$/, 'the subscriber has as many rows as the primary');
is($site->missing_rows('db4'), 0, '... with each acknowledged one');
$site->start_writers;
like($site->type('db1', 'pg_hactl drill', 1), qr/would be lost.*reader/, 'a drill does not destroy its slot')
    if !$copies_slots;
$site->sql('db4', 'ALTER SUBSCRIPTION reader DISABLE');    # Patroni's strict mode would count it as a standby

# -- a failover

$site->type('db1', "systemctl kill -s KILL postgresql\@$major-main");
if (!$copies_slots) {
    $site->wait_for('db2', $site->psql(q{SELECT problem FROM ha_health}), qr/lost.*reader/, 'the loss is reported');
    $site->sql('db2', q{SELECT ha_forget_slot('reader')});
}
$site->wait_for('db3', 'pg_hactl status', qr/\Ahealthy: primary db2/, 'the standby without tags takes over');
all_write('after a failover');
$site->type('db2', 'sudo -u postgres pgbackrest --stanza=main check');

# -- and back

follow('Returning to Patroni', 'db2',
    'leave --yes +# on the primary' => sub { is(join(' ', $site->readers), 'db2', 'the primary serves the readers') },
    'patroni@15-main +# on the primary' =>
        sub { $site->wait_for('db2', $site->patronictl('list'), qr/db2 .*Leader/, 'Patroni has the same leader') },
    'shows the leader' => sub { $site->wait_for('db2', $site->patronictl('list'), qr/db1.*db3/s, 'all have started') },
    'resume' => sub { $site->wait_for_standbys('db2') }, 'strict=true' => sub { $site->wait_until_strict });
$site->wait_for($_, slots_on(q{ WHERE slot_name ~ '^pg_ha_'}), qr/[|]$/, "$_ has no slot of pg_ha") for @servers;
commit_waits_without_standbys('db2', map {"systemctl $_ patroni\@$major-main"} qw(stop start));
$site->stop_writers;
safety(is($site->missing_rows('db2'), 0, 'in the end, no acknowledged row is lost'));
done_testing();
