# SPDX-License-Identifier: PostgreSQL
#
# Containers that run pg_hactl run as the Helm chart does, with volumes and a repository that a test can exchange.
package PgHaPods;

use strict;
use warnings;
use parent 'PgHaContainers';
use PgHaBackup;
use PgHaHttp;
use Test::More;

sub new {
    my ($class, %options) = @_;
    if (my $reason = $class->unavailable) { plan(skip_all => $reason); }
    PgHaBackup::skip_without_pgbackrest();
    my $self = $class->SUPER::new(%options, http => 1);
    $self->make_volumes;
    $self->request_restore('');
    return $self;
}

sub repository { my ($self) = @_; return "$self->{dir}/repository"; }

sub request_restore {
    my ($self, $target) = @_;
    my $file = "$self->{dir}/restore-to";
    PgHaCluster::write_file("$file.new", $target);
    return rename("$file.new", $file) || die "rename: $!\n";
}

# The further arguments are those of "backup setup". Each start has a new log.
sub start_pod {
    my ($self, $name, @backups) = @_;
    my @settings = (qw(shared_buffers=16MB pg_ha.backup_interval=0 pg_ha.backup_verify_interval=0),
        'dynamic_shared_memory_type=mmap', 'pg_ha.http_port=' . $self->node($name)->{http_port});
    $self->describe_run($name, ["PG_HA_RESTORE_TO_FILE=$self->{dir}/restore-to"],
        (map { ('-c', $_) } @settings), '--', @backups);
    return $self->launch($name);
}

sub awaits_setup { my ($self, $name) = @_; return -e $self->data($name) . '.backup_setup'; }

# The chart's two probes.
sub is_ready {
    my ($self, $name) = @_;
    return PgHaHttp::status($self, $name, '/readiness') == 200 && !$self->awaits_setup($name);
}

sub wait_pods {
    my ($self, @names) = @_;
    return $self->until_true(120, "@names are ready", sub { !grep { !$self->is_ready($_) } @names });
}

# Runs pg_hactl as in that container, and returns its output.
sub hactl {
    my ($self, $name, @arguments) = @_;
    return $self->must_run(PgHaBackup::hactl_command($self, $name, @arguments));
}

sub rows {
    my ($self, $name) = @_;
    return if $self->sql($name, q{SELECT to_regclass('precious')}) eq '';
    return split /\n/, $self->sql($name, 'TABLE precious ORDER BY 1');
}

sub empty {
    my ($self, @directories) = @_;
    chmod 0700, @directories, map { glob "$_/*" } @directories;
    $self->must_run('rm', '-rf', @directories);
    mkdir $_ or die "$_: $!\n" for @directories;
    return;
}

sub copy {
    my ($self, $from, $to) = @_;
    return $self->must_run('sh', '-ec', 'mkdir -p "$1"; cp -aT "$0" "$1"', $from, $to);
}

# Stops all containers, and keeps each volume as VOLUME.STATE.
sub save_volumes {
    my ($self, $state) = @_;
    my $primary = $self->wait_whole;
    my $rows = join ' ', $self->rows($primary);
    $self->poll($_, q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM precious}, $rows, "$_ has $rows")
        for $self->names;
    $self->power_off;
    $self->copy($self->volume($_), $self->volume($_) . ".$state") for $self->names;
    return;
}

# The same while they run. They are idle, so only their state files can vanish during the copy.
sub snapshot_volumes {
    my ($self, $state) = @_;
    $self->wait_whole;
    for my $volume (map { $self->volume($_) } $self->names) {
        $self->until_true(60, "$volume is copied",
            sub { !(PgHaCluster::run_command(60, qw(cp -aT), $volume, "$volume.$state"))[0] });
    }
    return;
}

# A database without pg_ha, with this row.
sub make_database {
    my ($self, $data, $row) = @_;
    $self->copy($self->new_data_directory, $data);
    $self->must_run("$self->{bindir}/pg_resetwal", qw(-o 16384 -D), $data);    # the first OID of users' tables
    $self->must_run('sh', '-c', qq{echo 'CREATE TABLE precious AS SELECT $row AS id' | "\$@"}, 'sh',
        "$self->{bindir}/postgres", qw(--single -F -D), $data, 'postgres');
    return;
}

1;
