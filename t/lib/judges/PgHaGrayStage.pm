# SPDX-License-Identifier: PostgreSQL
#
# The cluster of a case of PgHaGrayPlan just before its fault: the topology, the tables, the replication mode, and the
# standbys' hosts and states. It waits until each state has settled, so that a control begins in the same state.
package PgHaGrayStage;

use strict;
use warnings;
use parent 'PgHaGrayStorage';
use JSON::PP qw(decode_json);
use PgHaCtl;
use PgHaGrayFaults;
use PgHaGrayHosts;
use PgHaGrayPlan;
use PgHaPages qw(overwrite_page);
use PgHaStartupWarnings qw(expect_startup_warning);
use PgHaWitness;
use Time::HiRes qw(sleep time);

my $primary = PgHaGrayPlan::primary();
my $old_rows = 2000;
my $readiness_seconds = 30;    # for two checks in a row, which are 10 s apart

my @verdicts = qw(postmaster_hangs write_failed disk_hangs data_damaged logins_fail replay_stalled unreachable disk_full
    missing_extension missing_locale promotion_failed refuses_members replay_paused replay_slow cannot_log_in
    would_not_start routers_fail cannot_archive rules_not_loaded config_differs weak_commits not_checked);
my @verdicts_since_1_6 = qw(collation_differs certificate_expired schema_fails);

# Takes the case, the lease, the directory for the `logs`, and the one in which trials share the result of `initdb`.
sub new {
    my ($class, %options) = @_;
    my $case = $options{case};
    my @witness = PgHaGrayPlan::witness($case);
    my %differences = PgHaGrayPlan::differences($case);
    my @settings = (
        "pg_ha.lease_duration = '$options{lease}'",
        'pg_ha.synchronous = ' . ($case->{mode} eq 'async' ? 'off' : 'on'),
        'pg_ha.fence_wait = -1',
        'max_standby_streaming_delay = 5min',
        'autovacuum = off',                     # it could repair a damaged page
        'dynamic_shared_memory_type = sysv',    # mapped files would freeze with the data directory
        PgHaGrayFaults::of($case)->{settings} // (),
    );
    my $self = $class->SUPER::new(%options, nodes => [ PgHaGrayPlan::servers($case), @witness ], http => 1,
        witness => $witness[0], files => [ @witness ? 'pg_ha_witness' : (), %differences ? 'other_collation.so' : () ],
        PgHaGrayFaults::storage($case), shared_software => 1, limit => 600, settings => join "\n", @settings);
    symlink "$options{logs}/$_.log", "$self->{dir}/$_.log" or die "symlink: $!\n" for $self->names, 'clients';
    $self->{case} = $case;
    $self->{differences} = \%differences;
    PgHaGrayHosts::install($self) if %differences;
    $self->start_members(@witness);
    $self->allow_for_checks;
    $self->mark_damaged($_) for PgHaGrayPlan::standbys_with($case, 'damaged');
    $self->start_long_query($_) for PgHaGrayPlan::standbys_with($case, 'long_query');
    $self->pause_replay($_) for PgHaGrayPlan::standbys_with($case, 'paused');
    $self->break_stream($_) for PgHaGrayPlan::standbys_with($case, 'broken_stream');
    return $self;
}

sub new_data_directory {
    my ($self) = @_;
    local $ENV{PG_HA_TMP} = $self->{given}{initdb};
    return $self->SUPER::new_data_directory;
}

sub conninfo {
    my ($self, $name, $user) = @_;
    my $node = $self->node($name);
    return "host=$node->{host} port=$node->{port} dbname=postgres user=$user sslmode=disable";
}

# The table old_rows has so many rows. They are older than the standbys, and a damaged standby lacks half of them.
sub old_rows { return $old_rows; }

sub start_query {
    my ($self, $name, $query) = @_;
    return $self->start_program('clients', "$self->{bindir}/psql", '-Xqc', $query, $self->conninfo($name, 'postgres'));
}

# Each row of `visits` fills a page, so that a new client needs the table's disk as well as the WAL.
sub create_tables {
    my ($self) = @_;
    $self->sql($primary, "CREATE TABLE queried_on_$_ AS SELECT 1")
        for PgHaGrayPlan::standbys_with($self->{case}, 'long_query');
    $self->sql($primary, <<"END");
CREATE EXTENSION pg_prewarm;
CREATE ROLE staff;
CREATE ROLE application LOGIN IN ROLE staff;
REVOKE CONNECT ON DATABASE postgres FROM PUBLIC;
GRANT CONNECT ON DATABASE postgres TO staff;
CREATE TABLE old_rows AS SELECT generate_series(1, $old_rows) AS id;
CREATE TABLE visits (id text, padding text DEFAULT repeat('x', 900)) WITH (fillfactor = 10);
CREATE TABLE commits (id text);
CREATE TABLE bulk (padding text);
GRANT INSERT ON visits, commits TO staff;
END
    PgHaGrayHosts::create_schema($self, $primary) if %{ $self->{differences} };
    $self->sql($primary, 'VACUUM (FREEZE) old_rows, pg_authid, pg_auth_members');    # no hint bit rewrites them later
    return;
}

sub start_members {
    my ($self, @witness) = @_;
    my $case = $self->{case};
    my $voters = $self->names;
    $self->start_first;
    $self->create_tables;
    for my $name (@witness) {
        add_witness($self, $name, lease_duration => undef);
        start_witness($self, $name);
    }
    $self->clone($_, $primary) for $self->others($primary);
    my $file = $self->sql($primary, q{SELECT pg_relation_filepath('old_rows')});
    for my $name (PgHaGrayPlan::standbys_with($case, 'damaged')) {
        overwrite_page($self->data($name) . "/$file", $_, "\0") for 4 .. 8;
    }
    my $differences = $self->{differences};
    PgHaGrayHosts::make_different($self, $_, $differences->{$_}) for keys %$differences;
    PgHaCluster::append($self->data(($self->names)[1]) . '/postgresql.conf', "$_\n")
        for $self->{given}{first_standby} // ();
    $self->start($_) for $self->others($primary);
    if (%$differences) { $self->poll($primary, 'SELECT voters FROM ha_cluster', $voters, 'all members vote'); }
    else { wait_voters($self, $primary, $voters); }
    $self->sql($primary, "CREATE TABLESPACE space LOCATION '" . $self->tablespace_location . "'");
    $self->sql($primary, "ALTER TABLE visits SET TABLESPACE $_") for PgHaGrayFaults::of($case)->{tablespace} // ();
    $self->sql($primary, q{SELECT ha_set('min_sync_standbys', '1')}) if $case->{mode} eq 'min_sync';
    my $end = $self->sql($primary, 'SELECT pg_current_wal_flush_lsn()');
    for my $name ($self->others($primary)) {
        $self->poll($name, "SELECT pg_last_wal_replay_lsn() >= '$end'", 't', "$name has the tablespace");
        $self->wait_fitness($name, $differences->{$name} ? q{'not_ready' <> ALL (reasons)} : 'can_be_promoted');
        $self->wait_sync_set($name, 't');
    }
    return;
}

# Gives pg_ha its time to report the hosts that differ. The judge decides what a missing report means.
sub allow_for_checks {
    my ($self) = @_;
    my $names = join ',', keys %{ $self->{differences} } or return;
    my $unreported = "SELECT count(*) FROM ha_fitness WHERE name = ANY ('{$names}') AND reasons = '{}'";
    my $end = time + $readiness_seconds;
    sleep 1 while time < $end && $self->sql($primary, $unreported);
    return;
}

# Returns the `health` of pg_hactl status, and the `defects` of each server.
sub status {
    my ($self) = @_;
    my $ctl = PgHaCtl->new($self);
    my (undef, $json) = $ctl->run('status', '--json', '-d', $ctl->conninfo);
    my $status = decode_json($json);
    return { health => $status->{health}, defects => { map { $_->{name} => $_->{reasons} } @{ $status->{fitness} } } };
}

sub wait_fitness {
    my ($self, $name, $condition) = @_;
    return $self->poll($primary, "SELECT $condition FROM ha_fitness WHERE name = '$name'", 't', "$name: $condition");
}

sub wait_sync_set {
    my ($self, $name, $is_in) = @_;
    return if $self->{case}{mode} eq 'async';
    return $self->poll($name, 'SELECT in_sync_set FROM ha_members WHERE is_self', $is_in, "$name in sync set: $is_in");
}

# Returns when a new session has the changed files.
sub reload {
    my ($self, $name) = @_;
    my $before = $self->sql($name, 'SELECT pg_conf_load_time() FROM pg_reload_conf()');
    return $self->poll($name, "SELECT pg_conf_load_time() > '$before'", 't', "$name has reloaded");
}

sub set_everywhere {
    my ($self, %settings) = @_;
    for my $name (%settings ? $self->names : ()) {
        $self->sql($name, "ALTER SYSTEM SET $_ = $settings{$_}") for sort keys %settings;
        $self->reload($name);
    }
    return;
}

# An earlier release refuses the names that it does not know.
sub ignore_verdicts {
    my ($self) = @_;
    my $is_older = $self->sql($primary, q{SELECT string_to_array(extversion, '.')::int[] < '{1,6}' FROM pg_extension}
        . q{ WHERE extname = 'pg_ha'}) eq 't';
    my $names = join ',', @verdicts, $is_older ? () : @verdicts_since_1_6;
    return $self->set_everywhere('pg_ha.ignored_checks' => "'$names'");
}

# ---- the standbys' states ----

sub mark_damaged {
    my ($self, $name) = @_;
    my $ctl = PgHaCtl->new($self);
    my ($status, @output) = $ctl->run('verify', '-d', $ctl->conninfo, '--member', $name);
    $self->give_up("verify has ended with status $status\n@output") if $status != 1;
    return $self->wait_fitness($name, q{'data_damaged' = ANY (reasons)});
}

sub start_long_query {
    my ($self, $name) = @_;
    # A startup process that exits while it waits for a lock releases that lock too.
    expect_startup_warning(qr/^you don't own a lock of type AccessExclusiveLock/);
    $self->start_query($name, "SELECT pg_sleep(3600) FROM queried_on_$name");
    $self->poll($name, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}, 1, "$name has a query");
    $self->sql($primary, "DROP TABLE queried_on_$name");
    return $self->poll($name, 'SELECT count(*) FROM pg_locks WHERE NOT granted', 1, "WAL replay on $name waits");
}

sub pause_replay {
    my ($self, $name) = @_;
    $self->sql($name, 'SELECT pg_wal_replay_pause()');
    return $self->poll($name, 'SELECT pg_get_wal_replay_pause_state()', 'paused', "WAL replay on $name is paused");
}

# The primary refuses the stream. Lost packets would already be the fault `firewall` to an only standby.
sub break_stream {
    my ($self, $name) = @_;
    my ($rules, $address) = ($self->data($primary) . '/pg_hba.conf', $self->host_of($name));
    PgHaCluster::write_file($rules, "host replication all $address/32 reject\n" . PgHaCluster::read_file($rules));
    $self->reload($primary);
    $self->poll($primary, "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_replication"
        . " WHERE client_addr = '$address'", 0, "$name has no stream");
    return $self->wait_sync_set($name, 'f');
}

1;
