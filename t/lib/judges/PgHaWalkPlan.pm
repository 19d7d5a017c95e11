# SPDX-License-Identifier: PostgreSQL
#
# The steps of a random walk over the operator's commands, as a model without servers: when a step makes sense, and
# what it changes. A seed gives a list of steps, and a failing list is shrunk here. PgHaWalkSteps.pm takes the steps.
#
# A step is a name, and perhaps an interruption: "join:kill@3" is killed after 3 lines of output, and
# "rotate:int@200ms" gets a Ctrl-C after that time. A step names members by their role, so that a list can be replayed.
# The steps "site-TRAIT" come before the first "create", and give the site a trait of PgHaWalkHistory.pm.
package PgHaWalkPlan;

use strict;
use warnings;
use Digest::MD5 qw(md5);
use List::Util qw(any);
use PgHaStateJudge;
use PgHaWalkHistory;

# The model is a hash of these keys, which are all false at first:
#   servers     the number of data members
#   created     the walk has had a cluster
#   site        its traits, as a text
#   witness     the cluster has one
#   former      the host of a server that has left still has its data
#   backups     they are set up
#   restored    a restore has kept old data
#   upgraded    the cluster runs the new major version
#   old_version an upgrade or its rollback has kept the other version's data
#   way_back    "copy" or "backup": what a rollback would take the old tables from
sub can_fail_over { my ($m) = @_; return $m->{servers} >= 3 || $m->{servers} == 2 && $m->{witness}; }
sub has_standby { my ($m) = @_; return $m->{servers} >= 2; }
sub has_backups { my ($m) = @_; return $m->{backups}; }

sub sets { my (%values) = @_; return sub { @{ $_[0] }{ keys %values } = values %values }; }

sub changes_servers {
    my ($change, %values) = @_;
    return sub { $_[0]{servers} += $change; sets(way_back => 0, %values)->(@_) };
}

sub ends_way_back_by_backup { my ($m) = @_; $m->{way_back} = 0 if $m->{way_back} eq 'backup'; return; }

sub upgrades {
    my ($copies) = @_;
    return sub {
        sets(upgraded => 1, old_version => 1, former => 0, way_back => $copies ? 'copy' : $_[0]{backups} && 'backup')
            ->(@_);
    };
}

# The operator would have to upgrade the stanza of the site's own archive_command, and a standby that is no member.
sub can_upgrade {
    my ($m) = @_;
    return 0 if $m->{site} =~ /archive/ && !$m->{backups} || $m->{site} =~ /standby/ && $m->{servers} < 2;
    return !$m->{upgraded} && !$m->{old_version};
}

# Undoing the first version would take the site's rules away on purpose.
sub can_undo { my ($m) = @_; return !$m->{site}; }

sub site_step {
    my ($trait) = @_;
    return { weight => 0, when => sub { $trait ne 'revocation' || $_[0]{site} =~ /tls/ },
        then => sub { $_[0]{site} .= " $trait" } };
}

# weight: how often it is drawn (default: 2). when: its precondition, besides a cluster. then: its effect.
# lines or ms: an interruption comes within so much output or time. The manual promises that these can be repeated.
my %steps = (
    (map { ("site-$_" => site_step($_)) } PgHaWalkHistory::names()),
    'create' => { then => sets(servers => 1, created => 1), lines => 8 },
    'join' => { weight => sub { $_[0]{servers} < 3 ? 60 : 2 }, when => sub { $_[0]{servers} < 4 },
        then => changes_servers(1), lines => 10 },
    'join-former' => { weight => 30, when => sub { $_[0]{former} && $_[0]{servers} < 4 },
        then => changes_servers(1, former => 0), lines => 6 },
    'leave-standby' => { when => \&has_standby, then => changes_servers(-1, former => 1), lines => 7 },
    'leave-primary' => { when => \&can_fail_over, then => changes_servers(-1, former => 1), lines => 9 },
    'uninstall' => { weight => 3, then => sub { %{ $_[0] } = (%{ start() }, %{ $_[0] }{qw(upgraded created site)}) },
        lines => 9 },
    'remove' => { when => \&has_standby, then => changes_servers(-1) },
    'rebuild-standby' => { when => \&has_standby, then => sets(way_back => 0), lines => 10 },
    'rebuild-primary' => { when => \&can_fail_over, then => sets(way_back => 0), lines => 10 },
    'witness-add' => { weight => sub { $_[0]{servers} == 2 ? 30 : 2 }, when => sub { !$_[0]{witness} },
        then => sets(witness => 1) },
    'witness-remove' => { when => sub { $_[0]{witness} }, then => sets(witness => 0) },
    'reinit-running' => { when => \&has_standby, lines => 3 },
    'reinit-stopped' => { when => \&has_standby, lines => 4 },
    'rotate' => { weight => 3, ms => 800 },
    'config-set' => { weight => 1, ms => 600 },
    'config-set-hba' => { weight => 1 },
    'config-set-memory' => { weight => 1 },
    'config-set-limit' => { weight => 1 },
    'config-set-schedule' => { weight => 1 },
    'config-undo' => { weight => 3, when => \&can_undo },
    'config-undo-to-first' => { when => \&can_undo },
    'config-undo-to-empty' => { weight => 1, when => \&can_undo },
    'backup-setup' => { weight => 25, when => sub { !$_[0]{backups} }, then => sets(backups => 1), lines => 6 },
    'backup-setup-again' => { weight => 1, when => \&has_backups, lines => 2 },
    'backup-off' => { when => \&has_backups, then => sub { $_[0]{backups} = 0; ends_way_back_by_backup(@_) } },
    'backup-now' => { when => \&has_backups, ms => 2000 },
    'backup-verify' => { weight => 1, when => \&has_backups, ms => 3000 },
    (map { ("backup-$_" => { weight => 1, when => \&has_backups }) } qw(list check expire rehearse)),
    'restore-scratch' => { weight => 1, when => \&has_backups, ms => 3000 },
    (map { ("restore-$_" => { when => \&has_backups, then => sets(restored => 1, way_back => 0), lines => 20 }) }
        qw(recent oldest latest)),
    'restore-cleanup' => { weight => 3, when => sub { $_[0]{restored} }, then => sets(restored => 0), lines => 3 },
    'switchover' => { weight => 4, when => \&can_fail_over, ms => 500 },
    'failover-return' => { when => \&has_standby },
    'failover-remove' => { weight => 1, when => \&has_standby,
        then => sets(servers => 1, witness => 0, way_back => 0) },
    'restart-pending' => { when => \&can_fail_over, lines => 4 },
    'restart-all' => { when => \&can_fail_over, lines => 5 },
    'upgrade-link' => { when => \&can_upgrade, then => upgrades(0), lines => 32 },
    'upgrade-copy' => { when => \&can_upgrade, then => upgrades(1), lines => 32 },
    'upgrade-rollback' => { weight => 15, when => sub { $_[0]{way_back} },
        then => sets(upgraded => 0, way_back => 0, former => 0), lines => 12 },
    'upgrade-cleanup' => { weight => 3, when => sub { $_[0]{old_version} },
        then => sets(old_version => 0, way_back => 0), lines => 3 },
    'pair-leave' => { weight => 3, when => sub { $_[0]{servers} >= 3 }, then => changes_servers(-2, former => 1) },
    'pair-restart' => { when => \&can_fail_over },
    'protocol-set' => {},
    'reboot' => { weight => 3 },
    'stop' => { weight => 1, when => \&has_standby },
    'pause' => { weight => 1 },
    'fence' => { weight => 1, when => \&has_standby },
);

# One step in so many is interrupted, if it can be.
my $interrupted_share = 4;

sub start {
    return { map { $_ => 0 } qw(servers created site witness former backups restored upgraded old_version way_back) };
}

sub names { my @names = sort keys %steps; return @names; }

# Returns the name of a step, and its interruption for PgHaDebianHosts::run.
sub parse {
    my ($step) = @_;
    my ($name, $signal, $count, $unit) = $step =~ /\A([a-z-]+)(?::(int|kill)@([1-9]\d*)(ms)?)?\z/;
    die "there is no step \"$step\"; there are: @{[ names() ]}\n" if !$name || !$steps{$name};
    return ($name, $signal && { signal => uc $signal, $unit // 'lines' => $count });
}

sub is_possible {
    my ($model, $name) = @_;
    return !$model->{servers} if $name eq 'create';
    return !$model->{created} && $steps{$name}{when}->($model) if $name =~ /^site-/;
    return $model->{servers} && (!$steps{$name}{when} || $steps{$name}{when}->($model));
}

sub apply {
    my ($model, $name) = @_;
    $steps{$name}{then}->($model) if $steps{$name}{then};
    return;
}

# "config" stands for all steps that begin with "config-".
sub is_among {
    my ($name, @words) = @_;
    return any { index("$name-", "$_-") == 0 } @words;
}

# Returns the steps of a seed. They include none of @without, which may also name "interruptions". The traits
# of the site do not count for the length, and one site in four has none.
sub generate {
    my ($seed, $length, @without) = @_;
    my ($model, $draws, @list) = (start(), 0);
    my $below = sub { unpack('N', md5("$seed " . $draws++)) % $_[0] };
    for my $name (is_among('site', @without) || $below->(4) == 0 ? () : reverse grep { /^site-/ } names()) {
        next if $below->(2) == 0 || !is_possible($model, $name) || is_among($name, @without);
        push @list, $name;
        apply($model, $name);
        $length++;
    }
    while (@list < $length) {
        my @lots = map { my $weight = $steps{$_}{weight} // 2; ($_) x (ref $weight ? $weight->($model) : $weight) }
            grep { is_possible($model, $_) && !is_among($_, @without) } names();
        die "no step is possible without @without\n" if !@lots;
        my $name = $lots[ $below->(scalar @lots) ];
        my ($lines, $ms) = @{ $steps{$name} }{qw(lines ms)};
        my $is_interrupted = $below->($interrupted_share) == 0 && ($lines || $ms);
        my $interruption = (qw(:int@ :kill@))[ $below->(2) ] . (1 + $below->($lines // $ms // 1)) . ($ms ? 'ms' : '');
        push @list, $name . ($is_interrupted && !is_among('interruptions', @without) ? $interruption : '');
        apply($model, $name);
    }
    return @list;
}

# Returns the list without the steps whose precondition does not hold.
sub possible_steps {
    my (@list) = @_;
    my $model = start();
    return grep {
        my ($name) = parse($_);
        my $is_possible = is_possible($model, $name);
        apply($model, $name) if $is_possible;
        $is_possible;
    } @list;
}

# The last step of the list has a finding. $fails gets a list, and returns its steps up to the same finding, or nothing.
# Returns the shortest such list that it finds in so many attempts. Lists in which the last step is impossible are free.
sub shrink {
    my ($list, $fails, $attempts) = @_;
    my @shortest = @$list;
    my %tried = ("@shortest" => 1);
    my $try = sub {
        my @steps = possible_steps(@_);
        return 0 if !@steps || (parse($steps[-1]))[0] ne (parse($shortest[-1]))[0];
        return 1 if "@steps" eq "@shortest";
        return 0 if @steps > @shortest || $tried{"@steps"}++ || $attempts-- <= 0;
        my @failing = $fails->(@steps) or return 0;
        @shortest = @failing;
        return 1;
    };
    # Most findings need only a new cluster, and few of the steps before the last one.
    for my $beginning (['create'], [qw(create join join)], []) {
        my ($last, @earlier) = ($shortest[-1], map { { step => $_ } } @shortest[ 0 .. $#shortest - 1 ]);
        PgHaStateJudge::shrink_list(\@earlier, sub {
            my @steps = map { $_->{step} } @earlier;
            my @commands = grep { !/^site-/ && (!@$beginning || !/^(?:create|join)\b/) } @steps;
            $try->((grep { /^site-/ } @steps), @$beginning, @commands, $last);
        });
    }
    for my $at (reverse 0 .. $#shortest) {
        $try->(map { $_ == $at ? $shortest[$_] =~ s/:.*//r : $shortest[$_] } 0 .. $#shortest);
    }
    return @shortest;
}

1;
