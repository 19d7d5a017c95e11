# SPDX-License-Identifier: PostgreSQL
#
# The faults that "scripts/soak gray" draws, and what its judge may assume about each. A fault has these keys:
#
#     inject, repair  get the cluster and a member; a fault that can end the server has no repair
#     weight          how often it is drawn (default: 1)
#     blocks          a primary with this fault keeps running, and certainly serves no new client
#     spoils          the member no longer counts as an intact copy, because it is damaged, dead or may crash
#     shared          it is drawn only for all members at once; any other fault with a repair is also drawn for all
#     needs_load      it does harm only under a job, which a failover moves to the next primary
#     seconds         it is only a stall, and is repaired after this time
#     tablespace      where the new clients write (default: pg_default)
#     settings        what the servers need for it
#     storage         the options of PgHaGrayStorage that it needs
package PgHaGrayFaults;

use strict;
use warnings;
use PgHaCluster;
use PgHaPages qw(overwrite_page);
use PgHaWire;

sub firewall {
    my (@options) = @_;
    return (inject => sub { $_[0]->block_port($_[1], @options) }, repair => sub { $_[0]->heal });
}

sub frozen {
    my ($disk) = @_;
    return (inject => sub { $_[0]->freeze_disk($_[1], $disk) }, repair => sub { $_[0]->thaw_disk($_[1], $disk) });
}

sub paused {
    my (%storage) = @_;
    return (inject => sub { $_[0]->pause_storage($_[1]) }, repair => sub { $_[0]->resume_storage($_[1]) },
        storage => \%storage, settings => 'fsync = on');
}

# A job's files are about ten seconds' worth of these limits. Its WAL is much smaller.
sub throttled {
    my (@limit) = @_;
    return (inject => sub { $_[0]->throttle($_[1], @limit) }, repair => sub { $_[0]->unthrottle($_[1]) },
        storage => { throttles => 1, one_disk => 1 }, settings => "fsync = on\nwal_compression = on", needs_load => 1);
}

sub hung {
    return (inject => sub { $_[0]->hang_postmaster($_[1]) }, repair => sub { $_[0]->resume_postmaster($_[1]) });
}

sub hang_and_end_streams {
    my ($cluster, $name) = @_;
    my $pids = $cluster->sql($name, 'SELECT pid FROM pg_stat_replication UNION SELECT pid FROM pg_stat_wal_receiver');
    $cluster->hang_postmaster($name);
    kill 'TERM', split /\n/, $pids;
    return;
}

# A full disk does no harm until the WAL needs a new segment, which the light load would never bring about.
sub fill_wal_disk {
    my ($cluster, $name) = @_;
    my ($primary) = $cluster->names;
    $cluster->fill_disk($name, 'wal');
    my $segments = () = glob $cluster->data($name) . '/pg_wal/0*';    # including the recycled ones
    $cluster->try_sql($primary,
        "SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal() FROM generate_series(1, $segments)");
    return;
}

# Reading the database's own catalogs evicts the spoiled page from the few buffers.
sub damaged {
    my ($catalog) = @_;
    my $evict = 'SELECT sum(pg_prewarm(oid)) FROM generate_series(1, 3), pg_class'
        . q{ WHERE relkind IN ('r', 'i') AND NOT relisshared AND relnamespace = 'pg_catalog'::regnamespace};
    my %intact;    # by member: the path and the contents
    my $inject = sub {
        my ($cluster, $name) = @_;
        my @address = ($cluster->node($name)->{port}, host => $cluster->host_of($name));
        my $session = PgHaWire->new(@address)->must($evict);
        my $path = $cluster->data($name) . '/' . $session->value("SELECT pg_relation_filepath('$catalog')");
        $intact{$name} = [ $path, PgHaCluster::read_file($path) ];
        overwrite_page($path, 0, 'x');
        $cluster->until_true(60, "$name refuses the application", sub {
            $session->must($evict);
            return PgHaWire->new(@address, user => 'application')->error('C') eq 'XX001';
        });
    };
    return (inject => $inject, repair => sub { PgHaCluster::write_file(@{ $intact{ $_[1] } }) },
        settings => 'shared_buffers = 2MB', blocks => 1, spoils => 1);
}

my %faults = (
    firewall => { firewall(established => 1), blocks => 1, weight => 3 },
    firewall_for_new => { firewall(), blocks => 1, weight => 2 },
    hung_postmaster => { hung(), blocks => 1, weight => 2 },
    hung_without_streams => { hung(), inject => \&hang_and_end_streams, blocks => 1, weight => 2 },
    frozen_wal => { frozen('wal'), blocks => 1, weight => 3 },
    frozen_data => { frozen('data'), blocks => 1, weight => 2 },
    frozen_tablespace => { frozen('space'), blocks => 1, tablespace => 'space' },
    read_only_tablespace => {
        inject => sub { $_[0]->remount_disk($_[1], 'space', 'ro') },
        repair => sub { $_[0]->remount_disk($_[1], 'space', 'rw') },
        weight => 3,
    },
    aborted_wal => { inject => sub { $_[0]->abort_disk($_[1], 'wal') }, spoils => 1 },
    aborted_data => { inject => sub { $_[0]->abort_disk($_[1], 'data') }, spoils => 1 },
    full_wal => { inject => \&fill_wal_disk, spoils => 1 },
    full_data => { inject => sub { $_[0]->fill_disk($_[1], 'data') }, spoils => 1 },
    damaged_roles => { damaged('pg_authid') },
    damaged_memberships => { damaged('pg_auth_members'), weight => 2 },
    killed => { inject => \&PgHaCluster::kill_everything, spoils => 1, weight => 3 },
    dead_device => { paused(pools => 'own'), blocks => 1, weight => 2 },
    paused_pool => { paused(pools => 'shared', one_disk => 1, xfs => 1), shared => 1, seconds => 10, weight => 2 },
    throttled_disk => { throttled(write_bps_device => 2_000_000), weight => 3 },
    slow_disk => { throttled(write_iops_device => 40) },
    stalled_wal => { frozen('wal'), seconds => 4 },
    stalled_data => { frozen('data'), seconds => 4 },
    stalled_postmaster => { hung(), seconds => 4 },
    stalled_port => { firewall(established => 1), seconds => 3 },
);

sub weights { return map { $_ => $faults{$_}{weight} // 1 } keys %faults; }
sub of { return $faults{ $_[0]{fault} }; }
sub storage { return %{ of($_[0])->{storage} // {} }; }

1;
