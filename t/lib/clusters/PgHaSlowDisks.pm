# SPDX-License-Identifier: PostgreSQL
#
# A cluster whose flushes can be delayed, through test/helpers/slow_flush.cpp.
package PgHaSlowDisks;

use strict;
use warnings;
use parent 'PgHaCluster';

sub new {
    my ($class, %options) = @_;
    my $settings = "fsync = on\n" . ($options{settings} // '');
    my $self = $class->SUPER::new(%options, files => ['slow_flush.so'], settings => $settings);
    $self->{given}{preload} = $self->dir . '/slow_flush.so';
    return $self;
}

sub server_command {
    my ($self, $node) = @_;
    return ('env', "PG_HA_FLUSH_DELAY=$self->{dir}/delay", $self->SUPER::server_command($node));
}

# Of each flush on each member, in milliseconds.
sub delay_flushes {
    my ($self, $ms) = @_;
    PgHaCluster::write_file("$self->{dir}/delay.new", $ms);
    rename "$self->{dir}/delay.new", "$self->{dir}/delay" or die "rename: $!\n";
    return;
}

# Makes every member write its state file, and waits until the change is committed.
sub change_configuration {
    my ($self, $primary) = @_;
    my $size = 100 + $self->{changes}++ . 'MB';
    $self->try_sql($primary, "SELECT ha_set('retention_size', '$size')", 60);
    $self->poll($primary, "SELECT config_in_force FROM ha_cluster, ha_settings WHERE value = '$size'", 't',
        'a configuration change is committed');
    return;
}

# The term and the sync set, as this member sees them.
sub roles {
    my ($self, $name) = @_;
    return $self->sql($name, 'SELECT term, sync_set FROM ha_cluster');
}

1;
