# SPDX-License-Identifier: PostgreSQL
#
# The quick form of "scripts/soak gray": cases that release 1.4 or 1.5 fails, and a few seeds. The bounds are so wide
# that a busy machine keeps them, and only an outage that does not end breaks them.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaMounts;
use PgHaGray;
use PgHaGrayJudge;
use PgHaGrayPlan;
use PgHaSafety;
use Test::More;

my $why_not = PgHaGray::unavailable();
plan(skip_all => $why_not) if $why_not;

my %cases = (
    'the WAL disk hangs during a bulk write' => 'fault=frozen_wal,load=bulk',
    'a firewall drops all packets to the primary' => 'fault=firewall,load=commits',
    'the postmaster hangs, and its streams break' => 'fault=hung_without_streams,load=commits',
    'a long query runs on the only standby' => 'fault=hung_postmaster,standbys=long_query',
    'a tablespace is read-only on all members' => 'fault=read_only_tablespace,member=all',
    'only the primary refuses the application' => 'fault=damaged_memberships',
    'the only standby is damaged' => 'fault=read_only_tablespace,standbys=damaged',
    'commits need a paused standby' => 'fault=firewall,load=commits,standbys=paused+paused,mode=min_sync',
    'only the primary has the commits' => 'fault=hung_postmaster,load=bulk,standbys=broken_stream,mode=async',
    'one standby refuses the application' => 'fault=killed,hosts=login_rule+same',
    'no standby has the dictionary or the time zone' => 'fault=killed,hosts=no_dictionary+no_time_zone',
    map { ("seed $_" => $_) } 1, 11, 22,
);
my %bounds = (lease => '5s', detection => 35, switchover => 30);

my @judges = map { PgHaGrayJudge->new(%bounds, name => $_, case => PgHaGrayPlan::parse($cases{$_})) } sort keys %cases;
PgHaGrayJudge::test_all(@judges);
my $losses = grep { $_->{findings}{rows_lost} && $_->{case}{mode} ne 'async' } @judges;
safety(is($losses, 0, 'no synchronous commit is lost'));
done_testing();
