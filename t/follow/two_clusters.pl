# SPDX-License-Identifier: PostgreSQL
#
# Two sites of pg_ha while clients write. The second one is set up in SQL, and follows a failover that has lost WAL. The
# sites then change roles, with a fault at a step of the command, and at last by force.
# PG_HA_ALL_FAULTS=1 takes each fault at each step, as "scripts/soak sites" does. PG_HA_SEED chooses the one fault.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use PgHaSafety;
use PgHaTwoSites;
use Test::More;

if (my $reason = PgHaDebianHosts::unavailable()) { plan(skip_all => $reason); }
my @old = @PgHaTwoSites::old;
my @new = @PgHaTwoSites::new;
my $site = PgHaTwoSites->new(limit => $ENV{PG_HA_ALL_FAULTS} ? 3600 : 1500);
$site->build_hosts(@old, @new);
$site->type('db1', 'pg_hactl create');
$site->type($_, 'pg_hactl join db1') for qw(db2 db3);
$site->create_login('db1');
$site->type('db1', q{pg_hactl config set --hba 'hostssl replication,postgres copier samenet scram-sha-256'});
$site->sql('db1', 'CREATE TABLE ledger (client text, id int)');
$site->type('db1', 'pg_hactl backup setup --repository /mnt/backups --yes');
$site->start_writers;
like($site->type('db5', $site->follow_command([ $site->primary('db1') ], '--yes'), 1), qr/more standbys than.*HINT/s,
    'each server must be named');
my $leader = $site->primary('db1');
$site->type('db1', 'pg_hactl switchover --to db1') if $leader ne 'db1';

# -- in SQL

for my $host (@new) {
    $site->sql($host, "ALTER SYSTEM SET $_") for q{shared_preload_libraries = 'pg_ha'}, q{listen_addresses = '*'},
        q{log_statement = 'all'};
    $site->type($host, "echo \"pg_ha.listen_addresses = '*'\" >>" . $site->hba =~ s/pg_hba/postgresql/r . '; '
        . $site->service('restart'));
    $site->sql($host, 'CREATE EXTENSION pg_ha');
}
my $login = q{host=db1,db2,db3 user='copier' password='} . $PgHaTwoSites::password =~ s/(['\\])/\\$1/gr . q{'};
my $invitation = $site->run('db5', $site->psql("SELECT ha_follow(\$s\$$login\$s\$)"));
like($invitation->{out}, qr/^cluster=.*,source=[0-9a-f]+$/, 'ha_follow() returns an invitation')
    or die "$invitation->{text}\n";
chomp $invitation->{out};
$site->wait_following('the first server follows', 'db5');
is($site->run($_, $site->psql("SELECT ha_join('$invitation->{out}', 'db5')"))->{status}, 0, "$_ joins it")
    for qw(db6 db7);
$site->wait_following('three servers follow', @new);
my ($digits) = $invitation->{out} =~ /source=(.*)/;
unlike($site->log_of($_), qr/s3 cr|$digits/, "the log of $_ has no password") for @new;
like($site->log_of('db5'), qr/ha_follow.*password\*/, 'control: it has the statement');
$site->sql($_, 'ALTER SYSTEM RESET log_statement') for @new;
is($site->sql('db6', q{SELECT string_agg(role || streaming, ' ') FROM ha_status()}), join(' ', ('followertrue') x 3),
    'ha_status() shows the followers');
is($site->sql('db6', 'SELECT health, writable, primary_name FROM ha_cluster'), 'healthy|f|', '... and no primary');
unlike($site->sql($site->head('db5'), 'SELECT conninfo FROM pg_stat_wal_receiver'), qr/s3 cr/,
    'no view has the password');
$site->type('db1', q{pg_hactl config set --hba 'host all shop 192.0.2.0/24 scram-sha-256'});
$site->wait_for('db7', 'cat ' . $site->hba, qr/shop/, "the followers get the source's cluster-wide configuration");

# -- a failover of the source loses WAL that the followers have

$site->sql('db1', 'GRANT EXECUTE ON FUNCTION pg_ls_dir(text, bool, bool), pg_stat_file(text, bool),'
    . ' pg_read_binary_file(text), pg_read_binary_file(text, int8, int8, bool) TO copier');
my $standbys = join '; ', map { 'ip route add blackhole ' . PgHaTwoSites::address($_) } qw(db2 db3);

# The session is open before the cut, because the lease ends soon after it.
my $is_open = $site->psql(q{SELECT 1 FROM pg_stat_activity WHERE application_name = 'late'});
my $unconfirmed = 'SET synchronous_commit = local; CREATE TABLE unconfirmed ();';
$site->type('db1', "{ until $is_open | grep -q 1; do :; done; $standbys; echo '$unconfirmed'; } |"
    . ' env -C / runuser -u postgres -- psql -Xq application_name=late');
$site->wait_for('db6', $site->psql(q{SELECT to_regclass('unconfirmed')}), qr/unconfirmed/,
    'only the followers have a table');
$site->wait_writes('after a failover of the source', qw(db2 db3));
$site->type('db1', $standbys =~ s/ add / del /gr);
$site->wait_for($_, 'cat /var/log/postgresql/*.log', qr/rewound to db[23]/, "$_ is rewound") for @new;
$site->wait_following('the site follows the new primary', @new);
is($site->sql('db6', q{SELECT to_regclass('unconfirmed')}), '', '... and has lost that table as well');

# -- planned changes of site

my ($active, $following, $turns) = (\@old, \@new, 'old');

sub has_changed {
    my ($what) = @_;
    ($active, $following) = ($following, $active);
    $turns .= ' ' . PgHaTwoSites::site_of($active->[0]);
    $site->wait_writes($what, @$active);
    $site->primary($active->[0]);
    $site->wait_following('the other site follows', @$following);
    return $site->is_safe($turns, $active->[0], $following->[0]);
}

$site->primary('db1');
like($site->type('db5', 'pg_hactl promote', 1), qr/add --switchover/, 'the source still runs');
like($site->type('db5', 'pg_hactl promote --switchover --dry-run'), qr/would pause.*would stop.*would promote/s,
    'a dry run');
like($site->type('db5', $site->manual('Changing sites')), qr/has no backups/, "the source's backups do not come along");
has_changed('at the new site');
note(sprintf 'writes have paused for %.2f s', PgHaTwoSites::last_pause());
is($site->run($_, 'ls ' . $site->data . '.pg_ha/diverged')->{out} =~ tr/\n//, $_ eq 'db1' ? 1 : 0,
    "$_ has needed no rewind for it")
    for @old;

my @steps = (qr/^pause the/m, qr/^stop its primary/m, qr/^promote /m, qr/^set up the/m, qr/^make all servers/m);
my @faults = ('the command', 'the link', 'this host', 'another follower', 'the old primary', 'an old standby');
for my $case (PgHaTwoSites::fault_cases(\@steps, \@faults)) {
    my ($host, $primary) = ($following->[0], $site->primary($active->[0]));
    my $victim = { 'this host' => $host, 'another follower' => $following->[1], 'the old primary' => $primary,
        'an old standby' => (grep { $_ ne $primary } @$active)[0] }->{ $case->[1] };
    $site->disturb($host, 'pg_hactl promote --switchover', $case, $victim);
    $site->wait_for($host, 'pg_hactl promote --switchover && echo finished', qr/^finished$/m,
        'a repetition finishes it');
    has_changed('at the other site');
}

# -- by force, while the old site writes on

my $host = $following->[1];
$site->type($active->[0], q{pg_hactl config set archive_command='cp %p /mnt/backups/'});
$site->wait_for($host, $site->psql('SHOW archive_command'), qr/^cp/, "the followers have the source's archive_command");
$site->sql($site->primary($active->[0]), q{CREATE SUBSCRIPTION news CONNECTION 'host=/nowhere' PUBLICATION news}
    . ' WITH (connect = false); ALTER SUBSCRIPTION news ENABLE');
$site->wait_for($host, $site->psql('SELECT subenabled FROM pg_subscription'), qr/^t$/, '... and its subscription');
$site->type($active->[0], q{pg_hactl config set pg_ha.hook_command='touch /mnt/backups/$PG_HA_ROLE_NOW-$PG_HA_NODE'});
$site->wait_for($host, $site->psql('SHOW pg_ha.hook_command'), qr/^touch/, '... and its hook');
$site->type($active->[0], 'pg_hactl pause && pg_hactl resume');
$site->wait_for($host, 'ls /mnt/backups', qr/^primary-/m, 'control: the source runs that');
my $timeline = $site->sql($site->primary($active->[0]), 'SELECT left(pg_walfile_name(pg_switch_wal()), 8)');
$site->wait_for($host, 'ls /mnt/backups', qr/^$timeline\w{16}$/m, 'control: the source archives there');
$site->set_link(0);
$site->wait_writes('that the followers miss', @$active);
like($site->type($host, 'pg_hactl promote', 1), qr/--accept-data-loss/, 'a lost source is no proof');
$site->stop_writers;

# The command is killed while the server is promoted, before it has turned anything off.
$site->type($host, 'pg_hactl promote --accept-data-loss >/mnt/forced 2>&1 & for i in $(seq 6000); do'
    . ' [ ! -e ' . $site->data . '.pg_ha/source.promotion ] || break; sleep 0.005; done; kill -KILL $!');
like($site->type($host, 'cat /mnt/forced'), qr/Fence the old site/, 'a forced promotion');
$site->wait_for($host, $site->psql('SELECT writable FROM ha_cluster'), qr/^t$/, '... opens without the command');
$site->wait_for($host, 'pgrep -f "logical replication [aw]"', qr/^\d+$/m, "control: the subscription's worker starts");
$site->wait_for($_, 'cat /var/log/postgresql/*.log | tail -n 20', qr/follows its source no more/, "$_ asks to join")
    for grep { $_ ne $host } @$following;
is($site->sql($host, 'SELECT count(*) FROM ha_members'), 1, 'until the command has ended, no other server joins');
like($site->type($host, 'pg_hactl status', 1), qr/wait until "pg_hactl promote" has run/, '... as the status says');
like($site->type($host, $site->manual('Forced promotion')), qr/hook_command is turned off.*healthy: primary $host/s,
    'its repetition ends it');
unlike($site->log_of($host), qr/could not connect to the publisher/, 'the subscription has never tried to connect');
cmp_ok($site->missing($host, 0), '>', 0, 'control: it has lost rows');
$site->sql($host, q{INSERT INTO ledger VALUES ('forced', 0)});
is($site->sql($host, 'SELECT subenabled FROM pg_subscription'), 'f', 'the new site takes nothing from the publisher');
my @foreign = grep { /^[0-9A-F]{8}/ && substr($_, 0, 8) gt $timeline } split ' ', $site->type($host, 'ls /mnt/backups');
like("@foreign", qr/\A(\w{8}[.]history)?\z/, "the new site has archived no WAL into the source's archive");
$site->type($host, 'pg_hactl switchover');
$site->primary($host);
$site->type($host, "pg_hactl switchover --to $host");
$site->primary($host);
is_deeply([ grep { $site->type($host, 'ls /mnt/backups') =~ /^\w*-$_$/m } @$following ], [],
    "no server of the new site has called the source's hook");
$site->set_link(1);
$site->type($_, $site->follow_command($following, '--yes')) for @$active;
$site->wait_following('the old site returns as a follower', @$active);
my $rows = 'SELECT count(*), sum(hashtext(ledger::text)) FROM ledger';
safety(is($site->sql($_, $rows), $site->sql($host, $rows), "$_ has the new site's rows")) for @$active;
like($site->log_of($_), qr/rewound to $host\S* history.*is kept in/, "$_ was rewound, and has kept its own WAL")
    for @$active;
done_testing();
