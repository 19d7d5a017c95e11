# SPDX-License-Identifier: PostgreSQL
#
# What the operator does in each step of PgHaWalkPlan.pm, as the manual describes it. A step prepares its main command,
# and returns it as a hash:
#
#   host, command    where and what to type
#   after            a function for the operator's remaining work, once the command has succeeded
#   may_refuse       the manual allows exit status 1, and the step then has no effect on the model
#   must_refuse      the same, and success is a finding
#   needs            a repetition has to run on the 'primary' or the 'standby' of that time
#   journal          the subcommand that finishes it after an interruption
#   reboots          all hosts lose power afterwards
#   degrades         it leaves the cluster degraded on purpose
#   leaves           its host is no member afterwards
#   joins            its host is no member before
#   has_clients      that host has a standby with clients of its own
#   is_boundary      it begins or ends the cluster, or replaces a host, so the cluster is not in order meanwhile
package PgHaWalkSteps;

use strict;
use warnings;
use List::Util qw(first uniq);
use PgHaCluster;
use PgHaDebianHosts;
use PgHaWalkHistory;
use PgHaWalkPlan;

sub on_primary {
    my ($site, $arguments, %more) = @_;
    return { host => $site->primary, command => "pg_hactl $arguments", needs => 'primary', %more };
}

sub on_standby {
    my ($site, $arguments, %more) = @_;
    return { host => $site->standby, command => "pg_hactl $arguments", %more };
}

# ---- members ----

sub forget_server {
    my ($site, $host) = @_;
    $site->{servers} = [ grep { $_ ne $host } $site->servers ];
    return;
}

sub wait_until_lost {
    my ($site, $name) = @_;
    my $query = "SELECT liveness FROM ha_members WHERE name = '$name'";
    return $site->expect('loss_unnoticed', "the primary calls $name unreachable",
        sub { $site->sql($site->primary, $query) eq 'unreachable' });
}

sub lose {
    my ($site, $name) = @_;
    $site->power_off($name);
    return wait_until_lost($site, $name);
}

sub build_site {
    my ($site) = @_;
    $site->build('db1');
    my @traits = $site->model->{site} =~ / (\S+)/g or return 'db1';
    $site->{history} = PgHaWalkHistory->new($site, @traits);
    my @hosts = $site->history->build;
    $site->history->stop_patroni(@hosts);
    $site->{installed}{$_} = [ $site->files($_) ] for @hosts;
    $site->{old_standby} = $hosts[1];
    return 'db1';
}

# After an uninstallation, the next cluster begins with the data of the last server.
sub create {
    my ($site) = @_;
    my $host = delete $site->{last_server} // build_site($site);
    my $after = sub {
        $site->{servers} = [$host];
        $site->must_sql($host, <<'END');
CREATE TABLE IF NOT EXISTS ledger (id bigint PRIMARY KEY, port int);
CREATE TABLE IF NOT EXISTS pages WITH (fillfactor = 10) AS SELECT repeat('x', 400) FROM generate_series(1, 1500)
END
    };
    return { host => $host, command => 'pg_hactl create --restart --cluster-name walk', after => $after,
        is_boundary => 1 };
}

# If doctor has printed a command for a further server, that is typed.
sub join_from {
    my ($site, $host, %more) = @_;
    my $command = delete $site->{printed_join} // 'pg_hactl join ' . $site->standby;
    return { host => $host, command => $command, joins => 1, after => sub { push @{ $site->{servers} }, $host },
        %more };
}

sub join_new_host {
    my ($site) = @_;
    if (my $standby = delete $site->{old_standby}) {
        my $action = join_from($site, $standby, has_clients => 1);
        return { %$action, command => "$action->{command} --restart" };
    }
    my %is_used = map { $_ => 1 } $site->servers, $site->{former} // ();
    return join_from($site, $site->build(first { !$is_used{$_} } PgHaDebianHosts::servers()));
}

sub leave {
    my ($site, $host) = @_;
    my $after = sub { forget_server($site, $host); $site->{former} = $host };
    return { host => $host, command => 'pg_hactl leave --yes', after => $after, leaves => 1 };
}

# As a tool for configurations runs a command on several hosts.
sub in_pair {
    my ($action, $other) = @_;
    return { %$action, command => qq{ssh $other "sleep 0.5; $action->{command}" & $action->{command} && wait \$!} };
}

sub leave_in_pair {
    my ($site) = @_;
    my $primary = $site->primary;
    my ($one, $other) = grep { $_ ne $primary } sort $site->servers;
    forget_server($site, $other);
    return in_pair(leave($site, $one), $other);
}

sub uninstall {
    my ($site) = @_;
    while ($site->servers > 1) {
        my $standby = $site->standby;
        $site->must_run($standby, 'pg_hactl leave --yes');
        forget_server($site, $standby);
    }
    my ($last) = $site->servers;
    my $after = sub {
        $site->power_off(grep { $_ ne $last } $site->hosts->running);
        @$site{qw(servers marks last_server former printed_join old_standby)} = ([], [], $last);
        $site->{stanza_is_foreign} = -e $site->hosts->repository . '/archive/main';
    };
    return { host => $last, command => 'pg_hactl leave --yes', after => $after, leaves => 1, is_boundary => 1 };
}

sub remove {
    my ($site, $name) = @_;
    lose($site, $name);
    return on_primary($site, "remove $name", after => sub { forget_server($site, $name) });
}

sub rebuild {
    my ($site, $host) = @_;
    $site->build($host);
    wait_until_lost($site, $host);
    return { host => $host, command => 'pg_hactl join ' . $site->primary, joins => 1, is_boundary => 1 };
}

sub copy_secret_command {
    my ($site) = @_;
    return sprintf 'ssh %s cat /var/lib/postgresql/%d/main.pg_ha/secret'
        . ' | install -o pg_ha_witness -m 0600 /dev/stdin /var/lib/pg_ha_witness/secret', $site->primary, $site->major;
}

sub add_witness {
    my ($site) = @_;
    $site->build('witness');
    my $peers = join ', ', map { "$_:7432" } $site->servers;
    PgHaCluster::write_file($site->hosts->path('witness', '/etc/pg_ha_witness.conf'), <<"END");
node_name = witness
advertise_address = witness
peers = $peers
state_directory = /var/lib/pg_ha_witness/state
secret_file = /var/lib/pg_ha_witness/secret
END
    return { host => 'witness', command => copy_secret_command($site) . ' && systemctl start pg_ha_witness' };
}

# ---- backups and restores ----

# A rolling restart needs a failover. Without one, the operator restarts the standby and then the primary.
sub backup_setup {
    my ($site) = @_;
    my @restarted = PgHaWalkPlan::can_fail_over($site->model) ? () : uniq($site->standby, $site->primary);
    my $options = (@restarted ? ' --no-restart' : '') . ($site->{stanza_is_foreign} ? ' --take-over' : '');
    $options .= ' --replace --keep-full 2' if $site->model->{site} =~ /archive/;
    my $after = sub {
        @$site{qw(marks stanza_is_foreign)} = ([], 0);
        $site->must_run($_, 'systemctl restart ' . $site->unit) for @restarted;
    };
    return on_standby($site, "backup setup --repository /mnt/backups$options", after => $after);
}

sub restorable_from {
    my ($site) = @_;
    return $site->sql($site->primary, q{SELECT date_part('epoch', restorable_from) FROM ha_backups});
}

sub with_backup {
    my ($site, $place, $arguments) = @_;
    return $place->($site, $arguments, may_refuse => !restorable_from($site));
}

# $choose picks one of the marks that the status shows as restorable. Without one, the target is "latest".
sub restore {
    my ($site, $choose) = @_;
    my $from = restorable_from($site) or return on_standby($site, 'restore --cluster --to latest', may_refuse => 1);
    my $mark = $choose->(grep { $_->{epoch} >= $from } @{ $site->{marks} })
        // { time => 'latest', rows => [ $site->rows->owed ] };
    $site->rows->announce_loss(@{ $mark->{rows} });
    delete $site->{old_standby};    # it has the abandoned WAL, so its host is installed again
    my $after = sub {
        $site->must_run('witness', copy_secret_command($site) . ' && systemctl restart pg_ha_witness')
            if $site->model->{witness};
    };
    return on_standby($site, "restore --cluster --to '$mark->{time}' --confirm walk",
        after => $after, journal => 'restore');
}

# ---- failovers and upgrades ----

# The survivor keeps the rows that it has. $after gets the other members.
sub force_failover {
    my ($site, $after) = @_;
    my $survivor = $site->standby;
    my @lost = grep { $_ ne $survivor } $site->members;
    my %is_owed = map { $_ => 1 } $site->rows->owed;
    $site->rows->announce_loss(grep { $is_owed{$_} } $site->row_ids($survivor));
    my $primary = $site->primary;
    $site->power_off(grep { $_ ne $primary } @lost);    # first, or they might still elect the survivor
    $site->power_off($primary);
    $site->expect('command_fails', "$survivor allows a forced failover",
        sub { $site->sql($survivor, 'SELECT obstacle IS NULL FROM ha_failover_check()') eq 't' });
    return { host => $survivor, command => 'pg_hactl failover --accept-data-loss', after => sub { $after->(@lost) } };
}

sub remove_lost {
    my ($site, @lost) = @_;
    for my $name (@lost) {
        wait_until_lost($site, $name);
        $site->must_run($site->primary, "pg_hactl remove $name");
        forget_server($site, $name);
    }
    return;
}

sub upgrade {
    my ($site, $copies) = @_;
    require PgHaUpgrade;    # it needs both versions
    $site->must_sql($site->primary, PgHaUpgrade::column_versions_removal())
        if PgHaUpgrade::rejects_column_versions();
    $site->{before_upgrade} = { rows => [ $site->rows->owed ], has_way_back => $copies || restorable_from($site) };
    return on_primary($site, 'upgrade --yes --to ' . ($site->hosts->majors)[1] . ($copies ? ' --copy' : ''),
        journal => 'upgrade', after => sub { $site->{marks} = [] });
}

sub roll_back {
    my ($site) = @_;
    return on_standby($site, 'upgrade --rollback --dry-run', must_refuse => 1)
        if !$site->{before_upgrade}{has_way_back};
    $site->rows->announce_loss(@{ $site->{before_upgrade}{rows} });
    return on_standby($site, 'upgrade --rollback --accept-data-loss --yes', journal => 'upgrade',
        after => sub { $site->{marks} = [] });
}

# A server that joins while a lower limit is pending keeps the higher one in its own configuration.
sub restart {
    my ($site, $options) = @_;
    my $query = q{SELECT setting FROM pg_file_settings WHERE name = 'max_connections' ORDER BY seqno DESC LIMIT 1};
    my @limits = uniq map { $site->must_sql($_, $query) || 100 } $site->servers;
    return on_standby($site, "restart --rolling$options", may_refuse => @limits > 1);
}

sub restart_all {
    my ($site) = @_;
    return restart($site, " --all --command 'ssh {host} systemctl restart ${\ $site->unit }'");
}

# Each change has a value that the previous one had not.
sub config_set {
    my ($format, @values) = @_;
    return sub { on_standby($_[0], 'config set ' . sprintf $format, $values[ $_[0]{changes}{$format}++ % @values ]) };
}

my %steps = (
    'create' => \&create,
    'join' => \&join_new_host,
    # The cluster may have been restored to a time before this server left.
    'join-former' => sub { join_from($_[0], $_[0]{former}, may_refuse => 1) },
    'leave-standby' => sub { leave($_[0], $_[0]->standby) },
    'leave-primary' => sub { leave($_[0], $_[0]->primary) },
    'uninstall' => \&uninstall,
    'remove' => sub { remove($_[0], $_[0]->standby) },
    'rebuild-standby' => sub { rebuild($_[0], $_[0]->standby) },
    'rebuild-primary' => sub { rebuild($_[0], $_[0]->primary) },
    'witness-add' => \&add_witness,
    'witness-remove' => sub { remove($_[0], 'witness') },
    'reinit-running' => sub { on_standby($_[0], 'reinit --yes', needs => 'standby') },
    'reinit-stopped' => sub {
        my ($site) = @_;
        $site->must_run($site->standby, 'systemctl stop ' . $site->unit);
        return on_standby($site, 'reinit --yes', needs => 'standby');
    },
    'rotate' => sub { on_standby($_[0], 'rotate') },
    'config-set' => config_set('work_mem=%dMB', 5 .. 9),
    'config-set-hba' => config_set(q{--first --hba 'host shop app%d samenet scram-sha-256'}, 1 .. 99),
    'config-set-memory' => config_set('shared_buffers=%dMB', 33 .. 36),
    'config-set-limit' => config_set('max_connections=%d', 120, 80),
    'config-set-schedule' => config_set('pg_ha.backup_interval=%s', '1d', '0'),
    'config-undo' => sub { on_standby($_[0], 'config undo', may_refuse => 1) },
    'config-undo-to-first' => sub { on_standby($_[0], 'config undo --to-version 1', may_refuse => 1) },
    'config-undo-to-empty' => sub { on_standby($_[0], 'config undo --to-version 0', may_refuse => 1) },
    'backup-setup' => \&backup_setup,
    'backup-setup-again' => sub { on_standby($_[0], 'backup setup --keep-full 1 --yes') },
    'backup-off' => sub { on_standby($_[0], 'backup setup --off') },
    'backup-now' => sub { on_primary($_[0], 'backup now') },
    'backup-list' => sub { on_standby($_[0], 'backup list') },
    'backup-check' => sub { with_backup($_[0], \&on_primary, 'backup check') },
    'backup-expire' => sub { on_primary($_[0], 'backup expire --yes') },
    'backup-verify' => sub { with_backup($_[0], \&on_standby, 'backup verify') },
    'backup-rehearse' => sub { with_backup($_[0], \&on_standby, 'backup rehearse --directory /var/lib/postgresql') },
    'restore-scratch' => sub { with_backup($_[0], \&on_standby, 'restore --to latest') },
    'restore-recent' => sub { restore($_[0], sub { $_[-2] // $_[-1] }) },
    'restore-oldest' => sub { restore($_[0], sub { $_[0] }) },
    'restore-latest' => sub { restore($_[0], sub { undef }) },
    'restore-cleanup' => sub { on_standby($_[0], 'restore cleanup --yes') },
    'switchover' => sub { on_standby($_[0], 'switchover') },
    'failover-return' => sub { my ($site) = @_; force_failover($site, sub { $site->boot(@_) }) },
    'failover-remove' => sub { my ($site) = @_; force_failover($site, sub { remove_lost($site, @_) }) },
    'restart-pending' => sub { restart($_[0], '') },
    'restart-all' => \&restart_all,
    'upgrade-link' => sub { upgrade($_[0], 0) },
    'upgrade-copy' => sub { upgrade($_[0], 1) },
    'upgrade-rollback' => \&roll_back,
    'upgrade-cleanup' => sub { on_primary($_[0], 'upgrade cleanup --yes') },
    'pair-leave' => \&leave_in_pair,
    'pair-restart' => sub { in_pair(restart_all($_[0]), $_[0]->primary) },
    'protocol-set' => sub { on_standby($_[0], 'set retention_size=' . (5 + $_[0]{changes}{retention}++) . 'GB') },
    'reboot' => sub { on_primary($_[0], 'events', reboots => 1) },
    'stop' => sub { +{ host => $_[0]->standby, command => 'systemctl stop ' . $_[0]->unit, degrades => 1 } },
    'pause' => sub { on_standby($_[0], 'pause', degrades => 1) },
    'fence' => sub { on_primary($_[0], 'fence ' . $_[0]->standby, degrades => 1, may_refuse => 1) },
);

sub names { my @names = sort keys %steps; return @names; }

sub prepare {
    my ($site, $name) = @_;
    $site->dirty_pages($site->primary) if $site->servers;
    return $steps{$name}->($site);
}

1;
