# SPDX-License-Identifier: PostgreSQL
#
# Stored data opens whole. A real release makes a cluster as its manual says, takes a backup if it can, and fails over.
# All members stop. This tree then starts the cluster, fails over, and restores that backup in both ways.
# PG_HA_STORED names the releases, such as "1.0 1.3". The default is all of them.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use File::Path qw(remove_tree);
use PgHaCtl;
use PgHaReleases;
use PgHaRestore;
use PgHaSafety;
use Test::More;

my @releases = split ' ', $ENV{PG_HA_STORED} // '1.0 1.1 1.2 1.3 1.4 1.5 1.6';
my ($release, $cluster);
sub since { my ($first) = @_; return $release >= $first; }

# ---- what must stay ----

my %protocol = (lease_duration => '3s', min_sync_standbys => 1, retention_size => '20GB');
my $login_rule = 'host postgres auditor 127.0.0.1/32 trust';
my $grants = <<'END';
CREATE ROLE auditor LOGIN;
GRANT EXECUTE ON FUNCTION ha_status(), ha_switchover(text) TO auditor;
GRANT SELECT ON ha_cluster TO auditor WITH GRANT OPTION;
GRANT SELECT (reason) ON ha_events TO auditor;
REVOKE EXECUTE ON FUNCTION ha_primary() FROM PUBLIC;
CREATE VIEW own_view AS SELECT name, is_self FROM ha_members;
END
my %query = (
    rows => q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM ledger},
    grants => <<'END',
SELECT string_agg(name || ' ' || item, ', ' ORDER BY name), has_function_privilege('public', 'ha_primary()', 'EXECUTE')
FROM (SELECT proname, proacl FROM pg_proc UNION ALL SELECT relname, relacl FROM pg_class
    UNION ALL SELECT attname, attacl FROM pg_attribute) o (name, acl), unnest(acl::text[]) item WHERE item ~ '^auditor='
END
    view => 'SELECT count(*) FROM own_view WHERE is_self',
    protocol => q{SELECT string_agg(coalesce(value, own), ' ' ORDER BY name) FROM ha_settings WHERE name = ANY }
        . "('{" . join(',', keys %protocol) . "}')",
    configuration => q{SELECT current_setting('work_mem'), count(*) FROM pg_hba_file_rules}
        . q{ WHERE user_name = '{auditor}'},
);
my $identities = q{SELECT cluster_id, (SELECT string_agg(concat_ws(' ', name, node_id, voter), ', ' ORDER BY name)}
    . ' FROM ha_members) FROM ha_cluster';
my $term = 'SELECT term FROM ha_cluster';
my $version = q{SELECT extversion FROM pg_extension WHERE extname = 'pg_ha'};

sub expected {
    my ($rows) = @_;
    return (rows => $rows, view => 1, protocol => join(' ', @protocol{ sort keys %protocol }),
        grants => 'ha_cluster auditor=r*/postgres, ha_status auditor=X/postgres, ha_switchover auditor=X/postgres, '
            . 'reason auditor=r/postgres|f',
        since(1.2) ? (configuration => '7MB|1') : ());
}

# Returns the facts in which a member differs, each with what the member has instead.
sub differences {
    my ($name, %expected) = @_;
    my %found = map { $_ => join '', ($cluster->try_sql($name, $query{$_}))[ 1, 2 ] } keys %expected;
    return { map { $_ => $found{$_} } grep { $found{$_} ne $expected{$_} } keys %found };
}

sub has_everything {
    my ($what, $names, %expected) = @_;
    for my $name (@$names) {
        $cluster->poll_rows($name, $query{rows}, $expected{rows}, "$what: $name has the rows");
        is_deeply(differences($name, %expected), {}, "$what: $name has the same " . join ', ', sort keys %expected);
    }
    return;
}

# Starts a member alone, so that no other one can tell it anything. Returns the term and the members that it knows.
sub stored_votes {
    my ($name) = @_;
    $cluster->start($name);
    $cluster->poll($name, 'SELECT role FROM ha_cluster', qr/^(?!passive)\w/, "$name has read its state");
    my $votes = join ' ', map { $cluster->sql($name, $_) } $term, $identities;
    $cluster->stop($name);
    return $votes;
}

# ---- the earlier release ----

# As a package does, this replaces the programs at their path, which the configuration names.
sub install {
    my ($wanted) = @_;
    my ($stage, $below) = stage_of($wanted);
    my $installed = $cluster->dir . '/installed';
    remove_tree($installed);
    $cluster->must_run(qw(cp -aT), $stage, $installed);
    $cluster->{bindir} = "$installed$below";
    return;
}

sub config {
    my ($name, @arguments) = @_;
    my $ctl = PgHaCtl->new($cluster);
    return $cluster->must_run($ctl->{program}, 'config', @arguments, '-d', $ctl->conninfo($name));
}

# Release 1.0 has neither "create" nor "join", and its protocol settings are in the files.
sub set_up_1_0 {
    my $ctl = PgHaCtl->new($cluster);
    $cluster->{settings} = join '', "pg_ha.replication_conninfo = 'user=replicator'\n",
        map {"pg_ha.$_ = '$protocol{$_}'\n"} sort keys %protocol;
    $cluster->start_first;
    $cluster->sql('london', $_) for 'CREATE ROLE replicator REPLICATION LOGIN IN ROLE pg_monitor',
        PgHaCluster::documented_grants();
    for my $name (qw(paris rome)) {
        $cluster->must_run($ctl->{program}, $ctl->clone($name, $ctl->conninfo('london') . ' user=replicator'));
        $cluster->start($name);
    }
    return $cluster->wait_ready('london');
}

# The first server exists already, with small WAL segments. It has no login rule for the members yet.
sub set_up {
    $cluster->must_run(qw(cp -aT), $cluster->new_data_directory, $cluster->data('london'));
    PgHaCluster::write_file($cluster->data('london') . '/pg_hba.conf', "local all all peer\n");
    $cluster->create_member('london');
    $cluster->sql('london', 'CREATE TABLE ledger (id bigint PRIMARY KEY, port int)');
    $cluster->join_member($_, 'london') for qw(paris rome);
    $cluster->wait_ready('london');
    $cluster->sql('london', "SELECT ha_set('$_', '$protocol{$_}')") for sort keys %protocol;
    return;
}

# Leaves rows 1 to 3 on two timelines, with a backup after row 1. Returns the last primary.
sub make_history {
    since(1.1) ? set_up() : set_up_1_0();
    $cluster->sql('london', $grants);
    $cluster->write_rows('london', 1);
    if (since(1.2)) {
        config('london', 'set', @$_) for ['work_mem=7MB'], [ '--hba', $login_rule ];
        $cluster->must_run($cluster->hactl_command('london', qw(backup setup --repository), $cluster->repository));
        $cluster->backup_now('london');
    }
    $cluster->write_rows('london', 2);
    my $primary = $cluster->fail_over($cluster->wait_whole);
    $cluster->write_rows($primary, 3);
    return $primary;
}

# ---- this tree ----

# Returns the primary.
sub start_and_fail_over {
    my (%votes) = @_;
    safety(is(stored_votes($_), $votes{$_}, "$_ has kept its term, and the identities")) for $cluster->names;
    $cluster->start($_) for $cluster->names;
    my $primary = $cluster->wait_whole;
    $cluster->poll($primary, $version, '1.6', 'the primary has brought the extension to 1.6', 20);
    $cluster->sql($primary, 'ALTER EXTENSION pg_ha UPDATE');
    is($cluster->sql($primary, $version), $cluster->sql($primary,
        q{SELECT default_version FROM pg_available_extensions WHERE name = 'pg_ha'}), 'ALTER EXTENSION updates it');
    $cluster->write_rows($primary, 4);
    $primary = $cluster->fail_over($primary);
    $cluster->write_rows($primary, 5);
    has_everything('after a failover', [ $cluster->names ], expected('1 2 3 4 5'));
    my ($old_term, $old_identities) = split ' ', $votes{$primary}, 2;
    is($cluster->sql($primary, $identities), $old_identities, 'the same members vote');
    cmp_ok($cluster->sql($primary, $term), '>=', $old_term + 2, 'the terms continue');
    return $primary;
}

# The repository is the copy that this tree has never written to.
sub restore_without_hosts {
    $cluster->power_off;
    remove_tree($cluster->repository, map { glob $cluster->data($_) . '{,.*}' } $cluster->names);
    rename $cluster->repository . '.old', $cluster->repository or die "rename: $!\n";
    $cluster->initdb($cluster->data('london'));
    my $notice = since(1.6) ? qr/\A(?!.*neither the values)/s : qr/neither the values of "pg_hactl set"/;
    $cluster->hactl_says('london', 0, $notice, 'the restore says whether the backup has the protocol settings',
        qw(restore --cluster --all-hosts-lost --confirm main --to latest --repository), $cluster->repository);
    $cluster->create_member('london', '--take-over');
    $cluster->poll('london', $version, qr/^(?:1[.]6|[2-9])/, 'the restored extension is at 1.6 or later', 20);
    my %expected = expected('1 2 3');
    delete $expected{protocol} if !since(1.6);
    has_everything('after the loss of all hosts', ['london'], %expected);
    $cluster->sql('london', 'ALTER EXTENSION pg_ha UPDATE');
    return is_deeply(differences('london', %expected), {}, '... and after ALTER EXTENSION');
}

# The negative control: the comparisons above notice each kind of loss.
sub notices_losses {
    my ($primary) = @_;
    my %expected = map { $_ => $cluster->sql($primary, $query{$_}) } keys %{ { expected('') } };
    $cluster->sql($primary, $_) for 'DELETE FROM ledger WHERE id = 2', 'REVOKE ALL (reason) ON ha_events FROM auditor',
        'DROP VIEW own_view', q{SELECT ha_set('retention_size', '5GB')};
    config($primary, qw(reset work_mem)) if since(1.2);
    is_deeply([ sort keys %{ differences($primary, %expected) } ], [ sort keys %expected ], 'control: losses show');
    my $known = $cluster->sql($primary, $identities);
    $cluster->power_off;
    unlink $cluster->state_directory($primary) . '/state' or die "unlink: $!\n";
    return unlike(stored_votes($primary), qr/\Q$known/, 'control: so does a lost state file');
}

sub opens_whole {
    need_releases($release);
    stage_of('new');    # skips before any server runs
    $cluster = PgHaRestore->new(limit => 900, schedule => !since(1.2));
    install($release);
    my $primary = make_history();
    my $time = $cluster->now($primary);
    $cluster->archive_all($primary) if since(1.2);
    $cluster->stop($_) for (grep { $_ ne $primary } $cluster->names), $primary;
    my %votes = map { $_ => stored_votes($_) } $cluster->names;
    like($votes{$primary}, qr/^(?![01] )\d+ \S+[|](?:\w+ \w+ t\b[, ]*){3}\z/, 'three voters have seen a failover');
    $cluster->must_run(qw(cp -a), $cluster->repository, $cluster->repository . '.old') if since(1.2);

    install('new');
    $primary = start_and_fail_over(%votes);
    if (since(1.2)) {
        $cluster->must_restore($primary, 'restore --cluster, to a time before the update', $time);
        $cluster->adopt($_) for $cluster->names;
        $cluster->wait_whole;
        has_everything('after the restore', [ $cluster->names ], expected('1 2 3'));
        restore_without_hosts();
        $primary = 'london';
    }
    notices_losses($primary);
    return $cluster->end;
}

for my $next (@releases) {
    $release = $next;
    subtest "release $release" => \&opens_whole;
}
done_testing();
