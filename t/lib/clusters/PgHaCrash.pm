# SPDX-License-Identifier: PostgreSQL
#
# A cluster whose servers can be killed at an exact file operation, through test/helpers/crash_point.cpp.
#
#     my $cluster = PgHaCrash->new(settings => "fsync = on\n");    # otherwise PostgreSQL never calls fsync()
#     $cluster->arm_crash('paris', before => 'rename', number => 2, process => 'startup', path => '*/pg_wal/0*');
#     ...                                                          # whatever leads the server there
#     $cluster->crash('paris');
package PgHaCrash;

use strict;
use warnings;
use parent 'PgHaCluster';

sub new {
    my ($class, %options) = @_;
    my $self = $class->SUPER::new(%options, files => [ 'crash_point.so', @{ $options{files} // [] } ]);
    $self->{given}{preload} = join ':', $self->dir . '/crash_point.so', $options{preload} // ();
    return $self;
}

# before or after: rename (path is the new name), fsync, write, allocate or unlink. path: a shell pattern for the
# absolute path. process: a word of the process title (default: any). number: which matching call (default: 1).
sub arm_crash {
    my ($self, $name, %point) = @_;
    my $rule = $self->data($name) . '.crash';
    my $when = $point{before} ? 'before' : 'after';
    my @words = ($when, $point{$when}, $point{number} // 1, '*' . ($point{process} // '') . '*', $point{path});
    PgHaCluster::write_file("$rule.new", "@words\n");
    rename "$rule.new", $rule or die "rename $rule.new: $!\n";
    return;
}

sub crash_point_reached {
    my ($self, $name) = @_;
    return -e $self->data($name) . '.crash.reached';
}

# A process that hangs at the point stays there.
sub disarm_crash {
    my ($self, $name) = @_;
    my $rule = $self->data($name) . '.crash';
    unlink $rule, "$rule.count", "$rule.reached";
    return;
}

# Waits until a process hangs at the armed point, kills the whole server and removes the rule. The servers in @others
# are killed at the same moment.
sub crash {
    my ($self, $name, @others) = @_;
    my $rule = $self->data($name) . '.crash';
    my $point = PgHaCluster::read_file($rule) =~ s/\n//r;
    $self->until_true(60, "$name reaches the crash point \"$point\"", sub { $self->crash_point_reached($name) });
    $self->power_off($name, @others);
    $self->disarm_crash($name);
    return;
}

1;
