# SPDX-License-Identifier: PostgreSQL
#
# Three new hosts follow a plain server of Debian's, as docs/following.md prints it, while clients write. The source
# comes to no harm, the stream survives faults, a promotion needs its proof, and the old server follows in turn.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use PgHaSafety;
use PgHaShortForm qw(end_short_form long_subtest);
use PgHaTwoSites;
use Test::More;

if (my $reason = PgHaDebianHosts::unavailable()) { plan(skip_all => $reason); }
my @new = @PgHaTwoSites::new;
my $site = PgHaTwoSites->new(limit => 1200);
$site->build_hosts('db1', @new);

sub says {
    my ($host, $command, $status, $pattern, $what) = @_;
    return like($site->type($host, $command, $status), $pattern, $what);
}

sub metric {
    my ($host, $name) = @_;
    return $site->run($host, "curl -s http://$host:8008/metrics")->{out} =~ /^$name\{[^}]*\} (\S+)/m ? $1 : 'none';
}

$site->start_plain_source('max_connections = 120', q{timezone = 'Asia/Tokyo'},
    q{archive_command = 'cp %p /mnt/backups'});
$site->start_writers;

# -- refusals

says('db5', q{PGPASSWORD=wrong pg_hactl follow 'host=db1 user=copier'}, 3, qr/password authentication failed/,
    'a wrong password');
says('db5', 'pg_hactl follow host=db1', 1, qr/names no user.*HINT/s, 'no role');
says('db5', $site->follow_command(['db5']), 1, qr/is this server/, 'its own address');
says('db5', 'pg_hactl promote', 1, qr/does not follow.*HINT/s, 'no follower');
$site->sql('db5', 'CREATE TABLE own ()');
says('db5', $site->follow_command(['db1'], '--yes'), 1, qr/not an earlier copy/,
    'other data with the same system identifier');
$site->sql('db5', $_) for 'DROP TABLE own', 'CHECKPOINT';
says('db5', $site->follow_command(['db1'], '--dry-run'), 0, qr/keeps no WAL.*would copy the data from db1/s,
    'a dry run');
is($site->sql('db5', 'SHOW shared_preload_libraries'), '', '... changes nothing');

# -- following

$site->sql('db1', $_) for q{ALTER SYSTEM SET wal_keep_size = '64MB'}, 'SELECT pg_reload_conf()';
like($site->follow(['db1'], \@new, '--http-port 8008'), qr/may not rewind.*\d+ % of \d+ MB copied.*pg_hactl join db5/s,
    'the command warns, shows its progress, and names the next one');
$site->wait_following('three servers follow', @new);
is($site->sql('db7', 'SELECT ' . join ', ', map {"current_setting('$_')"} qw(timezone max_connections archive_command)),
    'Asia/Tokyo|120|(disabled)', "they have the source's settings for clients, but not its archive");
is($site->sql('db1',
    'SELECT count(*), count(flush_lsn), (SELECT count(*) FROM pg_replication_slots) FROM pg_stat_replication'),
    '1|0|0', 'the source has one stream, which confirms nothing and has no slot');
$site->sql('db1', $_) for q{ALTER SYSTEM SET synchronous_standby_names = '*'}, 'SELECT pg_reload_conf()';
is($site->sql('db1', 'SELECT sync_state FROM pg_stat_replication'), 'async',
    '... even if any standby may be synchronous');
$site->sql('db1', $_) for 'ALTER SYSTEM RESET synchronous_standby_names', 'SELECT pg_reload_conf()';
says('db5', $site->psql('SELECT pg_promote()'), 1, qr/ERROR/, 'pg_promote() is refused');
says('db5', 'pg_hactl switchover', 1, qr/follows another site.*HINT/s, '... and so is a command for a cluster');
says('db6', 'pg_hactl doctor', 0, qr/\A(?!.*CREATE EXTENSION).*follows another site/s,
    'doctor asks for no change of the source');
says('db6', 'pg_hactl join db5', 0, qr/healthy/, 'join can be repeated');
long_subtest 'metrics and the router' => sub {
    is(metric('db6', 'pg_ha_source_streaming'), 1, 'the metrics show the stream');
    like(metric('db6', 'pg_ha_member_replay_lag_bytes'), qr/^\d+$/, '... and the lag');

    PgHaDebianHosts::must_run('install', PgHaCluster::tree('build/pg_ha_router'), $site->repository);
    $site->type('db7', 'systemd-run -p DefaultDependencies=no -p User=postgres /mnt/backups/pg_ha_router'
        . ' --hosts db5,db6,db7 --read-port 6433');
    $site->type($_, 'sed -i "1i host all postgres samenet trust" ' . $site->hba . '; ' . $site->service('reload'))
        for @new;
    $site->wait_for('db7', q{psql -h 127.0.0.1 -p 6433 -U postgres -Atc 'SELECT count(*) > 0 FROM ledger'}, qr/^t$/,
        'a router serves reads');
    $site->type($_, 'sed -i 1d ' . $site->hba . '; ' . $site->service('reload')) for @new;
};

long_subtest 'faults' => sub {
    my $head = $site->head('db5');
    my @others = grep { $_ ne $head } @new;
    $site->power_off($head);
    $site->wait_status($others[0], qr/\Adegraded[^!]*! $head is unreachable\n\n/,
        'another server takes the stream over');
    is($site->missing($_), 0, "$_ continues") for @others;
    $site->restart_host($head);
    $site->wait_following('the lost server returns', @new);

    $site->set_link(0);
    $site->wait_status('db6', qr/\Adegraded.*no WAL arrives/s, 'the status shows a cut link');
    is(metric('db7', 'pg_ha_source_streaming'), 0, '... as do the metrics');
    $site->wait_writes('at the source meanwhile', 'db1');
    $site->restart_host('db7');
    $site->wait_status('db7', qr/^db7 +\S+ +alive +db[56]/m,
        'a follower that restarts without the source streams from another');
    $site->sql('db1', $_) for 'ALTER SYSTEM RESET wal_keep_size', 'SELECT pg_reload_conf()',
        'SELECT pg_terminate_backend(pid) FROM pg_stat_replication', ('SELECT pg_switch_wal()', 'CHECKPOINT') x 3,
        q{ALTER SYSTEM SET wal_keep_size = '64MB'}, 'SELECT pg_reload_conf()';
    $site->set_link(1);
    $site->wait_status('db6', qr/db6 needs WAL from .* has removed: run "pg_hactl follow"/,
        'the status shows that WAL is gone');
    says('db6', $site->follow_command(['db1']), 1, qr/--yes/, 'no data is replaced without consent');
    $site->type('db6', $site->follow_command(['db1'], '--yes'));
    $site->wait_following('one command recovers the site', @new);
};

# -- promotion

says('db6', 'pg_hactl promote', 1, qr/primary is still running.*HINT/s, 'no promotion beside a running source');
long_subtest 'what a promotion would break' => sub {
    my ($settings, $forced) = ($site->data . '/postgresql.auto.conf', 'pg_hactl promote --accept-data-loss --dry-run');
    $site->type('db6', "cp -p $settings /tmp/kept");
    my $add = sub { $site->type('db6', qq{echo "$_" >>$settings}) for @_ };
    my $restore = sub { $site->type('db6', "cp -p /tmp/kept $settings; " . $site->service('reload')) };
    $add->(qw(archive_mode=on archive_command=cp));
    $site->sql('db6', 'SELECT pg_reload_conf()');
    says('db6', 'pg_hactl promote', 1, qr/would not archive its WAL.*HINT/s, 'archiving that waits for a restart');
    $restore->();
    $site->sql('db1', q{SELECT pg_replication_origin_create('pgl_shop')});
    $site->wait_for('db6', $site->psql('TABLE pg_replication_origin'), qr/pgl_shop/, 'a follower has an origin');
    says('db6', $forced, 0, qr/would promote/, 'control: that alone is no obstacle');
    $add->(q{shared_preload_libraries = 'pg_ha,pglogical'});
    says('db6', $forced, 1, qr/pglogical is a subscriber here.*HINT/s, 'a subscriber that cannot be disabled');
    $restore->();
    $site->sql('db1', q{SELECT pg_replication_origin_drop('pgl_shop')});
};
long_subtest 'stops that are no proof' => sub {
    $site->type('db1', 'pg_ctlcluster --skip-systemctl-redirect -m immediate ' . $site->major . ' main stop');
    says('db6', 'pg_hactl promote', 1, qr/not the end of a clean shutdown/, '... or after its crash');
    $site->type('db1', $site->service('restart'));
    $site->wait_following('the source is back', @new);
    $site->type('db1', $site->service('stop'));
    says('db6', 'pg_hactl promote --dry-run', 0, qr/would promote/, 'a clean stop is proof');
    $site->set_link(0);
    $site->type('db1', $site->service('start'));
    $site->wait_writes('unseen by the followers', 'db1');
    $site->wait_status('db6', qr/db1:5432 failed/, 'the followers cannot see the source');
    $site->type('db1', $site->service('stop'));
    $site->set_link(1);
    $site->wait_status('db6', qr/db1:5432 is stopped/, '... and then find it stopped again');
    safety(says('db6', 'pg_hactl promote', 1, qr/may have run again/, 'the earlier stop proves nothing now'));
    $site->type('db1', $site->service('start'));
    $site->wait_following('the source is back', @new);

    my $rules = join '', map {"ip saddr $_ tcp dport 5432 tcp flags syn counter reject with tcp reset; "}
        map { PgHaTwoSites::address($_) } @new;
    $site->type('db1', "nft 'table ip wall { chain in { type filter hook input priority 0; $rules}; }'");
    $site->wait_for('db1', 'nft list table ip wall', qr/\A(?!.*packets 0 )/s, 'a firewall has rejected each follower');
    $site->type('db1', $site->service('stop'));
    safety(says('db6', 'pg_hactl promote', 1, qr/may have run again/, 'so a refusal proves no stop'));
    $site->type('db1', 'nft delete table ip wall; ' . $site->service('start'));
    $site->wait_following('the source is back', @new);
};

$site->type('db1', $site->service('stop'));
my (undef, $promote) = $site->manual('Promoting the site');
note($site->run('db6', "ssh db7 $promote & $promote; wait")->{text});
safety(is(scalar(grep { $site->sql($_, 'SELECT pg_is_in_recovery()') eq 'f' } @new), 1,
    'two promotions at once give one primary'));
says('db5', $promote, 0, qr/member of a cluster already/, 'the other followers have joined it');
$site->wait_writes('at the new site', @new);
my $first = $site->primary('db5');
$site->power_off($first);
$site->wait_writes('after a failover', grep { $_ ne $first } @new);
$site->restart_host($first);
$site->is_safe('old new', @new);
my $primary = $site->primary('db5');
says($primary, 'pg_hactl doctor', 0, qr/no problems found/, 'the result is an ordinary cluster');

end_short_form();

# -- the way back

says('db1', $site->follow_command(\@new), 1, qr/--yes/, 'a server with data asks first');
$site->type('db1', $site->follow_command(\@new, '--yes'));
unlike($site->log_of('db1'), qr/rewound|re-clon/, 'the old server follows with the data that it has');
$site->type('db1', 'pg_hactl promote --switchover');
$site->wait_writes('at the old site again', 'db1');
$site->wait_following('the cluster follows in turn', @new);
$site->is_safe('old new old', 'db1', @new);

$site->type('db7', 'pg_hactl leave --yes');
says('db5', 'pg_hactl remove db7', 0, qr/no longer a follower/, 'a follower can be removed');
$site->wait_following('... and is not missed', qw(db6));
$site->stop_writers;
unlike($site->log_of($_), qr/s3 cr/, "the log of $_ has no password") for @new;
done_testing();
