# SPDX-License-Identifier: PostgreSQL
#
# The same faults for each tool, on a server with much data and clients at full speed.  One cluster runs at a time, and
# serves all rounds of its tool.  Started by scripts/bench busy; prints a JSON line per round, and progress on stderr.
# Exits with status 1 if a round has failed or lost a row.  The logs stay in DIR/logs.
use strict;
use warnings;
use FindBin;
use lib glob("$FindBin::Bin/../../t/lib/*"), $FindBin::Bin;
use BusyPatroni;
use BusyPgHa;
use File::Path qw(make_path remove_tree);
use Floor;
use Getopt::Long;
use Harness;
use JSON::PP;
use Round;
use Template;
use Versions;

my %class = (pg_ha => 'BusyPgHa', floor => 'Floor', patroni => 'BusyPatroni');
my $accounts_per_scale = 100_000;
my %option;
GetOptions(\%option, qw(tool=s@ fault=s@ rounds=i scale=i buffers=i warm-up=i watch=i dir=s port=i bindir=s stage=s
    ledger=s crash-recovery)) or exit 2;
my $dir = $option{dir};
my ($template, $clusters, $failures) = (undef, 0, 0);

sub new_cluster {
    my ($tool) = @_;
    progress("$tool: copying the data");
    my $cluster = $class{$tool}->new(dir => "$dir/$tool", port => $option{port}, template => $template,
        bindir => $option{ $tool eq 'pg_ha' ? 'stage' : 'bindir' }, buffers => $option{buffers},
        settings => "$ENV{PG_HA_TREE}/t/lib/peers/fast");
    $cluster->create;
    $cluster->order($cluster->node('n1'), 900, qw(sync -f), $dir);
    return $cluster;
}

sub remove_cluster {
    my ($tool) = @_;
    end_all("$dir/$tool");
    my $logs = "$dir/logs/" . ++$clusters . "-$tool";
    make_path($logs);
    for my $log (glob "$dir/$tool/*.log $dir/$tool/*/*.log $dir/$tool/acknowledged-*") {
        rename $log, "$logs/" . (substr($log, length "$dir/$tool/") =~ tr{/}{-}r) or die "$log: $!\n";
    }
    remove_tree("$dir/$tool");
    return;
}

sub text_of {
    my ($result) = @_;
    my $full_speed = !defined $result->{full_speed_ms} ? '' : sprintf ', 80 %% after %s%.1f s',
        $result->{full_speed_reached} ? '' : 'over ', $result->{full_speed_ms} / 1000;
    return sprintf '%d tps, downtime %.2f s%s, %d errors, %d rows lost, back in %.1f s with %.0f MB%s',
        $result->{baseline_tps}, $result->{downtime_ms} / 1000, $full_speed, @$result{qw(client_errors lost)},
        $result->{rejoin_ms} / 1000, $result->{received_bytes} / 2**20,
        $result->{recloned} ? ' (re-cloned)' : $result->{rewound} ? ' (rewound)' : '';
}

# $state passes the cluster and what one round leaves for the next.
sub one_round {
    my ($state, $tool, $fault) = @_;
    my $cluster = $state->{cluster} //= new_cluster($tool);
    my $round = Round->new(cluster => $cluster, fault => $fault, primary => $state->{primary} // $cluster->wait_ready,
        accounts => $option{scale} * $accounts_per_scale, warm_up => $option{'warm-up'}, watch => $option{watch},
        loaded => $state->{loaded} // 0, down_for => $state->{down_for} // $option{watch},
        crash_recovery => $option{'crash-recovery'});
    my $result = $round->run;
    @$state{qw(primary loaded)} = @$round{qw(primary loaded)};
    $state->{down_for} = $result->{down_ms} / 1000 if $fault eq 'kill';
    return { %$result, tool => $tool, title => $cluster->title, fault => $fault, %option{qw(scale buffers)} };
}

sub one_tool {
    my ($tool) = @_;
    my %state;
    my %peers = $tool eq 'patroni' ? (versions => versions(qw(Patroni etcd))) : ();
    for my $round (1 .. $option{rounds}) {
        for my $fault (grep { $_ ne 'standby' || $tool eq 'pg_ha' } @{ $option{fault} }) {
            my $result = eval { one_round(\%state, $tool, $fault) };
            progress("$tool, round $round of $option{rounds}, $fault: ", $result ? text_of($result) : "failed: $@");
            ++$failures if !$result || grep { $result->{$_} } qw(lost double_acks vanished refused_but_there);
            $result //= { tool => $tool, title => $class{$tool}->title, fault => $fault, failed => 1 };
            print JSON::PP->new->canonical->encode({ %$result, %peers, round => $round }), "\n";
            next if !$result->{failed};
            my $was_created = $state{cluster};
            remove_cluster($tool);    # its state is unknown
            return if !$was_created;
            %state = ();
        }
    }
    remove_cluster($tool) if $state{cluster};
    return;
}

STDOUT->autoflush(1);
local $ENV{LC_ALL} = 'C';    # the output of PostgreSQL's programs is parsed
enter($dir, @option{qw(bindir ledger)});
progress("loading the data at scale $option{scale}");
$template = Template->new(dir => "$dir/template", %option{qw(port bindir)})->load($option{scale});
one_tool($_) for @{ $option{tool} };
remove_tree("$dir/template");
exit($failures ? 1 : 0);
