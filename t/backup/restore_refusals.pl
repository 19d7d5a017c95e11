# SPDX-License-Identifier: PostgreSQL
#
# pg_hactl restore --cluster refuses what it cannot finish, before it has stopped a member.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaRestore;
use PgHaShortForm qw(end_short_form);
use Test::More;

my $cluster = PgHaRestore->new(limit => 900, settings => 'max_prepared_transactions = 1');
my $dir = $cluster->dir;
$cluster->start_with_backups;
$cluster->backup_now('london');
$cluster->sql('london', q{UPDATE pg_extension SET extname = 'not_yet' WHERE extname = 'pg_ha'});
my $before_extension = $cluster->now('london');
$cluster->sql('london', q{UPDATE pg_extension SET extname = 'pg_ha' WHERE extname = 'not_yet'});
$cluster->sql('london', q{BEGIN; INSERT INTO ledger VALUES (0); PREPARE TRANSACTION 'open'});
my $while_prepared = $cluster->now('london');
$cluster->sql('london', $_) for q{COMMIT PREPARED 'open'}, 'CREATE ROLE newcomer SUPERUSER LOGIN';
my $version = $cluster->sql('london', q{SELECT extversion FROM pg_extension WHERE extname = 'pg_ha'});
$cluster->sql('london', q{UPDATE pg_extension SET extversion = '99.0' WHERE extname = 'pg_ha'});
my $with_later_release = $cluster->now('london');
$cluster->sql('london', "UPDATE pg_extension SET extversion = '$version' WHERE extname = 'pg_ha'");
my $time = $cluster->now('london');
$cluster->write_rows('london', 1);
my $postmasters = $cluster->postmasters;

sub dry_run_says {
    my ($status, $pattern, $what, @more) = @_;
    return $cluster->hactl_says('paris', $status, $pattern, $what,
        $cluster->restore_arguments($time, '--dry-run', @more));
}

sub with_check_of_rome {
    my ($script, @expected) = @_;
    return $cluster->with_step_replaced('rome', 'check', $script, sub { dry_run_says(@expected) });
}

# -- the command line
my @bare = (qw(restore --cluster --to), $time);
for my $case (
    [ 1, qr{No member has been stopped}, 'a time before the first backup', $cluster->restore_arguments('2 days ago') ],
    [ 1, qr{--confirm main}, 'no confirmation', @bare, $cluster->member_command ],
    [ 1, qr{name is "main", not "test"}, 'a wrong name', @bare, $cluster->member_command, qw(--confirm test) ],
    [ 1, qr{has reached "paris"}, 'a command that reaches another member', @bare, '--command',
        "$cluster->{bindir}/pg_hactl {arguments} -D $dir/paris" ],
    [ 1, qr{majority}, 'a majority left out', $cluster->restore_arguments($time, qw(--without london --without rome)) ],
    [ 4, qr{needs \{arguments\}}, 'a command without arguments', @bare, '--command', 'true' ],
    [ 1, qr{is a member of a cluster}, '--all-hosts-lost on a member', @bare, qw(--all-hosts-lost --confirm main) ],
    )
{
    my ($status, $pattern, $what, @arguments) = @$case;
    $cluster->hactl_says('paris', $status, $pattern, "refused: $what", @arguments);
}
{
    # A stand-in for ssh, which also passes its arguments to a shell. All members are on this host.
    mkdir "$dir/bin" or die "mkdir: $!\n";
    PgHaCluster::write_file("$dir/bin/ssh", qq{#!/bin/sh\nshift 3\nexec sh -c "\$*"\n});
    chmod 0755, "$dir/bin/ssh";
    local $ENV{PATH} = "$dir/bin:$cluster->{bindir}:$ENV{PATH}";
    $cluster->hactl_says('paris', 1, qr{london: the command has reached "paris"}, 'the default command passes -D on',
        @bare);
}
with_check_of_rome('exit 255', 3, qr{rome: could not run pg_hactl}, 'refused: an unreachable member');

# -- disk space. In the CBOR of the request, these scripts replace the number after the key "bytes".
my $asks_for = sub { sprintf q{$(echo "$@" | sed s/6562797465731a......../6562797465731b%016x/)}, shift };
with_check_of_rome($asks_for->(2**50), 1, qr{rome: not enough space}, 'refused: too little disk space');
$cluster->must_run('mkdir', '-p', "$dir/rome.restore/clone");
$cluster->must_run(qw(truncate -s 8T), "$dir/rome.restore/clone/sparse");
with_check_of_rome($asks_for->(2**43), 0, qr{This restores}, 'the copy of an interrupted run counts as free space');
$cluster->must_run('rm', '-r', "$dir/rome.restore");
is($cluster->postmasters, $postmasters, 'these refusals have stopped no server');
end_short_form();

# -- mount points on the same file system, as container volumes can be
SKIP: {
    my $unshare = 'unshare --map-current-user --keep-caps --mount';
    skip('needs user namespaces', 2) if system("$unshare mount --bind $dir/bin $dir/bin 2>/dev/null") != 0;
    for my $path (qw(rome/pg_stat_tmp rome.pg_ha/secret)) {
        with_check_of_rome(qq{$unshare sh -c 'mount --bind \$0 \$0 && exec "\$@"' $dir/$path "\$@"},
            1, qr{\Q$path\E" is a mount point}, "refused: $path is a bind mount");
    }
}

$cluster->must_run('mkdir', '-p', "$dir/rome.tablespaces/16999/PG_" . PgHaCluster::major() . '_202209061');
dry_run_says(1, qr{16999" has a tablespace}, 'refused: a leftover where a restored tablespace could go');
$cluster->must_run('rm', '-r', "$dir/rome.tablespaces");

# -- containers
with_check_of_rome(qq{touch $dir/rome.lock; "\$@"; rm $dir/rome.lock}, 1, qr{rome: .* the container},
    'refused: a container of pg_hactl run');
my ($rome, $lock_file) = ($cluster->postmaster('rome'), "$dir/rome/postmaster.pid");
with_check_of_rome(qq{kill -STOP $rome; sed -i 1s/.*/1/ $lock_file; "\$@"; sed -i 1s/.*/$rome/ $lock_file;}
        . " kill -CONT $rome", 1, qr{rome: .* the container}, 'refused: a postmaster that is the first process');

# -- any member may have to archive the last WAL
my ($repository_file) = glob "$dir/rome.pg_ha/backup/*.conf";
with_check_of_rome(qq{sed -i.good 's,^repo1-path=.*,&_unmounted,' $repository_file; "\$@";}
        . " mv $repository_file.good $repository_file",
    1, qr{rome: .* has no stanza}, 'refused: a member that does not reach the repository');

$cluster->sql('london', q{SELECT ha_fence('paris', 'bad disk')});
dry_run_says(1, qr{it is fenced}, 'refused: a fenced member as the primary');
$cluster->sql('london', q{SELECT ha_unfence('paris')});

# -- a running server that would not start again
for my $case ([ 'node.conf', "shared_preload_libraries = 'pg_ha, removed'", qr{"removed" .* is not installed} ],
    [ 'node.conf', 'ssl = on', qr{2 reasons.*ssl_cert_file .* cannot be read.*ssl_key_file}s ],
    [ 'pg_hba.conf', 'typo', qr{would not start} ])
{
    my ($file, $line, $pattern) = @$case;
    my $text = PgHaCluster::read_file("$dir/rome/$file");
    PgHaCluster::append("$dir/rome/$file", "$line\n");
    dry_run_says(1, qr{rome: .*$pattern}, "refused: $line in $file");
    PgHaCluster::write_file("$dir/rome/$file", $text);
}

# -- two restores at a time. The first one waits in its check of rome.
my $first = $cluster->with_step_replaced('rome', 'check',
    "touch $dir/waiting; while [ -e $dir/waiting ]; do sleep 0.1; done",
    sub { $cluster->start_program('first', $cluster->hactl_command('paris', $cluster->restore_arguments($time))) });
$cluster->until_true(120, 'the first restore runs', sub { -e "$dir/waiting" });
$cluster->hactl_says($_, 1, qr{another pg_hactl restore is running}, "refused: a second restore on $_", @bare,
    $cluster->member_command)
    for qw(paris london);
kill 'KILL', $first;
unlink "$dir/waiting";
$cluster->until_true(20, 'the first restore is dead', sub { !PgHaCluster::is_running($first) });
$cluster->hactl_says('london', 0, qr{This restores}, 'a killed restore leaves no claim behind',
    $cluster->restore_arguments($time, '--dry-run'));

# -- the words of a restore that was abandoned long ago
my $relative = sub { $cluster->restore_arguments('1 second ago', @_) };
$cluster->with_step_replaced('rome', 'check', qq{mkdir $dir/checked && "\$@"},
    sub { $cluster->hactl_says('paris', 3, qr{No member has been stopped}, 'a restore fails late', $relative->()) });
$cluster->hactl_says('paris', 0, qr{continues}, 'the same words continue it', $relative->('--dry-run'));
$cluster->age_journal('paris');
$cluster->hactl_says('paris', 4, qr{is ambiguous}, 'but not on the next day', $relative->('--dry-run'));

$cluster->hactl_says('paris', 1, qr{no extension pg_ha at that time}, 'refused: a time before the cluster was created',
    $cluster->restore_arguments($before_extension));
ok(!-e "$dir/paris.restore/copy", 'the useless copy is removed');

# -- other data with which this host's member could not become the primary
$cluster->hactl_says('paris', 1, qr{this release cannot update}, 'refused: the extension of a later release',
    $cluster->restore_arguments($with_later_release));
{
    local $ENV{PGUSER} = 'newcomer';
    $cluster->hactl_says('paris', 1, qr{"newcomer" could not log in}, 'refused: a superuser that is newer',
        $cluster->restore_arguments($while_prepared));
}
PgHaCluster::append("$dir/paris/node.conf", "max_prepared_transactions = 0\n");
$cluster->hactl_says('paris', 1, qr{more prepared transactions}, 'refused: a prepared transaction without a slot',
    $cluster->restore_arguments($while_prepared));
is($cluster->postmasters, $postmasters, 'no refusal has stopped a server');

done_testing();
