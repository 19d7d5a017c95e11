# SPDX-License-Identifier: PostgreSQL
#
# Clients that do everything exactly once, by what ha_transaction_outcome() says (test/clients/payers.py), and what became of it.
package PgHaPayers;

use strict;
use warnings;
use IO::Handle;
use IO::Select;
use POSIX ();

my $program = join '', map { PgHaCluster::from_tree("$_.py") } qw(contrib/clients/exactly_once test/clients/payers);

sub unavailable { return system('/usr/bin/python3 -c "import psycopg2" 2>/dev/null') == 0 ? undef : 'needs python3-psycopg2'; }

# how: ask, or guess as a control.
sub new {
    my ($class, $cluster, $clients, $how) = @_;
    my $primary = $cluster->wait_primary;
    $cluster->sql($primary, $_) for 'DROP TABLE IF EXISTS paid', 'CREATE TABLE paid (id bigint, attempt bigint PRIMARY KEY)';
    my ($hosts, $ports) = map { my $key = $_; join ',', map { $cluster->node($_)->{$key} } $cluster->names } qw(host port);
    pipe(my $in_read, my $in) or die $!;
    pipe(my $out, my $out_write) or die $!;
    my $pid = fork() // die "fork: $!";
    if (!$pid) {
        open STDIN, '<&', $in_read;
        open STDOUT, '>&', $out_write;
        close $_ for $in_read, $in, $out, $out_write;
        exec '/usr/bin/python3', '-c', $program, "host=$hosts port=$ports user=postgres dbname=postgres target_session_attrs=read-write connect_timeout=5",
            $clients, $how // 'ask'
            or POSIX::_exit(127);
    }
    $in->autoflush(1);
    my $self = bless { cluster => $cluster, pid => $pid, in => $in, out => $out }, $class;
    push @{ $cluster->{helpers} }, $self;
    return $self;
}
sub pid { return $_[0]{pid}; }

sub order {
    my ($self, $order, $limit) = @_;
    local $SIG{PIPE} = 'IGNORE';
    print { $self->{in} } "$order\n";
    $self->{cluster}->give_up("the clients do not come to an end within $limit s: $order") if !IO::Select->new($self->{out})->can_read($limit);
    return readline($self->{out}) // $self->{cluster}->give_up("the clients have ended: $order");
}

# Until they have made so many more payments.
sub wait {
    my ($self, $more) = @_;
    $self->order("wait $more", 300);
    return;
}

# How many: payments; answers that were lost and turned out to be committed, aborted, unknown; and what must not be, duplicates,
# missing, wrong.
sub compare {
    my ($self) = @_;
    return { $self->order('compare', 600) =~ /"(\w+)": (-?\d+)/g };
}

sub end {
    my ($self) = @_;
    kill 'KILL', $self->{pid};
    $self->{cluster}->until_true(10, 'the clients have ended', sub { !PgHaCluster::is_running($self->{pid}) });
    return;
}

1;
