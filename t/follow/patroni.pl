# SPDX-License-Identifier: PostgreSQL
#
# Three new hosts follow a Patroni cluster through its failover, while clients write. They are promoted and fail over,
# and the old hosts take the work back.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaHost;
use PgHaTwoSites;
use Test::More;

if (my $reason = PgHaPatroniSite::unavailable()) { plan(skip_all => $reason); }
my @old = @PgHaTwoSites::old;
my @new = @PgHaTwoSites::new;
my $site = PgHaTwoSites->new(limit => 1500);
$site->build_site(4);
$site->build_hosts(@new);
my $patroni = 'patroni@' . $site->major . '-main';
$site->sql('db4', 'ALTER SUBSCRIPTION reader DISABLE');
$site->create_login('db1');

# The role may only replicate.
my $rules = '["local all all peer", "host all postgres 10.78.0.0/24 trust", "host replication all 10.78.0.0/24 md5",'
    . ' "host replication all 127.0.0.1/32 md5"]';
$site->type('db1', $site->patronictl("edit-config --force -s postgresql.pg_hba='$rules'"));
$site->wait_for($_, 'cat ' . $site->hba, qr/^host replication all 10[.]78/m, "$_ admits the login") for @old;
$site->start_writers;

like($site->follow(\@old, \@new), qr/may not log in to the database postgres/, 'a login for replication is enough');
$site->wait_following('three servers follow Patroni', @new);
is($site->sql('db5', 'SHOW archive_mode'), 'off', "they will not write into Patroni's archive");

$site->type('db1', "pkill -9 -o -x postgres; systemctl stop $patroni");
$site->type('db2', $site->patronictl('failover --candidate db2 --force') . '; true');
$site->wait_writes("after Patroni's failover", 'db2');
$site->type('db1', "systemctl start $patroni");
$site->wait_status('db5', qr/\Ahealthy.* db2:5432 /s, 'the stream follows that failover');
$site->wait_following('... on each server', @new);
$site->wait_for_standbys('db2');

$site->type('db2', $site->patronictl('pause --wait'));
$site->type($_, "systemctl disable --now $patroni vip-manager\@" . $site->major . '-main') for @old;
my $stop = 'pg_ctlcluster --skip-systemctl-redirect ' . $site->major . ' main stop';
$site->type('db2', $stop);
like($site->type('db5', 'pg_hactl promote', 1), qr/db1:5432 is not known to be stopped: it is a standby/,
    "a standby of the source could still be promoted");
$site->type($_, $stop) for qw(db1 db3);
$site->type('db5', 'pg_hactl promote');
$site->wait_writes('at the new site', @new);
$site->power_off($site->primary('db6'));
$site->wait_writes('after a failover', qw(db6 db7));
$site->restart_host('db5');
$site->primary('db6');
$site->is_safe('old new', @new);

$site->type($_, 'echo auto >/etc/postgresql/' . $site->major . '/main/start.conf; systemctl daemon-reload') for @old;
$site->follow(\@new, \@old, '--yes');
$site->wait_following('the old hosts follow', @old);
is($site->sql('db2', q{SELECT count(*) FROM pg_replication_slots WHERE slot_name !~ '^pg_ha_'}), 0,
    "... without Patroni's slots");
$site->type('db1', 'pg_hactl promote --switchover');
$site->wait_writes('at the old site again', @old);
$site->is_safe('old new old', @old, @new);
$site->stop_writers;
done_testing();
