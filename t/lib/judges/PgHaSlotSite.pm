# SPDX-License-Identifier: PostgreSQL
#
# The servers that PgHaSlotJudge.pm compares: a cluster with a router, one plain server, and a subscriber of both.
# A "side" is `cluster` or `plain`. Neither side may get a setting that a consumer of a plain server does not need.
package PgHaSlotSite;

use strict;
use warnings;
use Exporter qw(import);
use PgHaCluster;
use PgHaCtl;
use PgHaRouter;
use PgHaSubscriber;
use PgHaTimeouts qw(scaled);
use Time::HiRes qw(sleep time);

our @EXPORT_OK = qw(comes_true);
our @sides = qw(cluster plain);

# Unlike the cluster's until_true(), it lets the test continue after the timeout.
sub comes_true {
    my ($seconds, $check) = @_;
    my $end = time + scaled($seconds);
    until ($check->()) {
        return 0 if time > $end;
        sleep 0.1;
    }
    return 1;
}

sub has_wal2json { return defined $ENV{PG_HA_WAL2JSON}; }

# Only recent minor releases have a list of the allowed plugins.
sub wal2json_settings {
    return '' if !has_wal2json();
    my $postgres = PgHaCluster::default_bindir() . '/postgres';
    return "dynamic_library_path = '\$libdir:$ENV{PG_HA_WAL2JSON}'\n"
        . (index(PgHaCluster::read_file($postgres), "output_plugin_libraries\0") < 0 ? ''
        : "output_plugin_libraries = 'pgoutput, test_decoding, wal2json'\n");
}

# Takes the cluster's `limit`, further `settings`, and `failover_slots` for the setup that release 1.6 needs.
sub new {
    my ($class, %given) = @_;
    # The test cluster's wal_keep_size would hide a slot that retains too little.
    my $settings = "wal_level = logical\nwal_keep_size = 0\n" . wal2json_settings() . ($given{settings} // '');
    my $setup = $given{failover_slots} ? "sync_replication_slots = on\nhot_standby_feedback = on\n" : '';
    my $cluster = PgHaCluster->new(more_ports => 2, limit => $given{limit}, settings => $settings . $setup);
    $cluster->start_all(sub { $cluster->sql('london', 'CREATE DATABASE app') });
    return bless { cluster => $cluster, ctl => PgHaCtl->new($cluster), settings => $settings, primary => 'london',
        failover_slots => $given{failover_slots} }, $class;
}

sub start_other_servers {
    my ($self) = @_;
    my $cluster = $self->{cluster};
    $self->{router} = PgHaRouter->new($cluster);
    PgHaSubscriber::start_server($cluster, "max_logical_replication_workers = 12\nmax_worker_processes = 16\n");
    PgHaSubscriber::start_plain_server($cluster, 'plain', $cluster->{more_ports}[1], $self->{settings});
    $cluster->sql('plain', 'CREATE DATABASE app');
    return;
}

sub cluster { return $_[0]{cluster}; }
sub ctl { return $_[0]{ctl}; }
sub wants_failover_option { return $_[0]{failover_slots} && $_[1] eq 'cluster'; }

# As of the last wait_whole().
sub primary { return $_[0]{primary}; }
sub standbys { my ($self) = @_; return grep { $_ ne $self->{primary} } $self->{cluster}->names; }
sub server_of { return $_[1] eq 'plain' ? 'plain' : $_[0]{primary}; }

sub wait_whole {
    my ($self) = @_;
    my $cluster = $self->{cluster};
    my $streaming = 'SELECT count(*), (SELECT failover_possible FROM ha_cluster) FROM ha_members WHERE streaming'
        . ' AND in_sync_set AND NOT is_self AND timeline = (SELECT timeline FROM ha_members WHERE is_self)';
    $cluster->until_true(180, 'both standbys stream and accept connections', sub {
        $self->{primary} = $cluster->find_primary // return 0;
        return ($cluster->try_sql($self->primary, $streaming))[1] eq '2|t'
            && !grep { ($cluster->try_sql($_, 'SELECT 1'))[0] } $self->standbys;
    });
    return $self->{primary};
}

sub conninfo_of {
    my ($self, $server, $database) = @_;
    return 'host=127.0.0.1 port=' . $self->{cluster}->node($server)->{port} . " user=postgres dbname=$database";
}

# What a consumer connects to.
sub source {
    my ($self, $side, $is_routed) = @_;
    return $self->conninfo_of('plain', 'app') if $side eq 'plain';
    return $self->{router}->conninfo . ' dbname=app' if $is_routed;
    return $self->{ctl}->conninfo . ' dbname=app target_session_attrs=read-write';
}

# Returns the rows of the last statement. Each statement must succeed.
sub rows {
    my ($self, $server, $database, @statements) = @_;
    my ($cluster, $conninfo) = ($self->{cluster}, $self->conninfo_of($server, $database));
    my ($status, $out, $error);
    for my $sql (@statements) {
        ($status, $out, $error) = $cluster->{ask}->ask('keep', $conninfo, $sql, scaled(60));
        $cluster->give_up("on $server: $sql\n$error") if $status != 0;
    }
    $cluster->{ask}->drop;
    return split /\n/, $out;
}

sub logical_slots {
    my ($self, $server, $condition) = @_;
    my (undef, $names) = $self->{cluster}->try_sql($server,
        "SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'logical' AND $condition ORDER BY 1", 3);
    return split /\n/, $names;
}
sub valid_slots { return $_[0]->logical_slots($_[1], 'NOT temporary AND invalidation_reason IS NULL'); }

sub copies { return $_[0]->logical_slots($_[1], 'synced AND NOT temporary AND invalidation_reason IS NULL'); }

# The slots that the primary's status names for the reason `slots_at_risk` or `slots_lost`.
sub named {
    my ($self, $code, $primary) = @_;
    my $before = $code eq 'slots_lost' ? 'were lost with a former primary' : 'may lose these [a-z ]*slots';
    my (undef, $reason) = $self->{cluster}->try_sql($primary // $self->primary,
        "SELECT reason FROM ha_members WHERE is_self AND '$code' = ANY (reason_codes)", 3);
    return if $reason eq '';
    my ($names) = $reason =~ /$before: (\w+(?:, \w+)*)/ or die "the reason $code names no slot: $reason\n";
    return split /, /, $names;
}

1;
