# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl refuses a server or SQL from before 1.6, and changes nothing. Backups and restores need no newer SQL.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaBackup;
use PgHaCtl;
use Test::More;

my $cluster = PgHaBackup->new;
my $ctl = PgHaCtl->new($cluster);
my ($dir, $pg_hactl) = ($cluster->dir, "$cluster->{bindir}/pg_hactl");
$cluster->start_with_backups;
my $primary = $cluster->wait_primary;
my ($standby) = grep { $_ ne $primary } $cluster->names;

sub claim_sql {
    my ($version) = @_;
    $cluster->sql($primary, "UPDATE pg_extension SET extversion = '$version' WHERE extname = 'pg_ha'");
    return $cluster->poll($standby, q{SELECT extversion FROM pg_extension WHERE extname = 'pg_ha'}, $version,
        "the SQL calls itself $version");
}

claim_sql('1.5');
my $old_sql = qr/database "postgres" of \S+ runs pg_ha 1[.]5, .*^HINT: .*ALTER EXTENSION pg_ha UPDATE TO '1[.]6'/ms;
$ctl->says(1, qr/$old_sql in that database[.]$/, 'old SQL is refused', 'pause', '-d', $ctl->conninfo($primary));
$ctl->says(1, qr/$old_sql.*ha_failover/, 'a standby names a way without a primary', 'status', '-d',
    $ctl->conninfo($standby));
$cluster->hactl_says($primary, 1, $old_sql, 'a major upgrade refuses it too', qw(upgrade --to 99));
$cluster->hactl_says($primary, 1, qr/^\w+ +server .*runs pg_ha 1[.]5.*ALTER EXTENSION/m, 'doctor reports it', 'doctor');
$cluster->must_run($cluster->hactl_command($primary, 'backup', @$_))
    for [qw(record --type diff --reason killed)], map { [ $_, '--scheduled' ] } qw(now check verify);
$cluster->poll($primary, q{SELECT kind || ' ' || outcome FROM ha_backup_history WHERE kind <> 'check' ORDER BY 1},
    "diff failed\nfull ok\nverify ok", 'the commands that the server starts work');
$cluster->hactl_says($primary, 0, qr/This restores/, 'a restore passes its checks', qw(restore --cluster --to latest),
    '--dry-run', '--command',
    qq{sh -c 'echo "\$3" >$dir/request; exec "\$0" "\$@"' $pg_hactl {arguments} -D $dir/{name}});
like(pack('H*', PgHaCluster::read_file("$dir/request")), qr/release.\d[.]\d/, '... and its steps name the release');
claim_sql('1.6');
is($cluster->sql($primary, 'SELECT paused FROM ha_cluster'), 'f', 'the refused command has changed nothing');
$ctl->says(0, qr/^elections go on/, 'the SQL of 1.6 is enough', 'resume', '-d', $ctl->conninfo($standby));

# Only the primary seems to lack the setting that 1.6 has added.
$cluster->sql($primary, <<'END');
ALTER FUNCTION pg_settings_get_flags RENAME TO real_flags;
CREATE FUNCTION pg_catalog.pg_settings_get_flags(text) RETURNS text[]
    RETURN CASE WHEN $1 <> 'pg_ha.refuse_slot_loss' OR pg_is_in_recovery() THEN real_flags($1) END;
END
my $address = '127.0.0.1:' . $cluster->node($primary)->{port};
my $old_server = qr/error: $address runs pg_ha 1[.]5 or earlier, .*^HINT:  Update all members/ms;
$ctl->says(1, $old_server, "no standby passes a $_ on to an old primary", $_, '-d', $ctl->conninfo($standby))
    for qw(pause switchover);
is($cluster->sql($primary, 'SELECT ha_is_primary() AND NOT paused FROM ha_cluster'), 't', 'which has not changed');
done_testing();
