# SPDX-License-Identifier: PostgreSQL
#
# Routine changes of pg_hba.conf, roles and passwords, each followed by kill -9 of the primary.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaChanges;
use PgHaShortForm qw(end_short_form);
use Test::More;

my $cluster = PgHaChanges->started;

sub apply_template {
    $cluster->edit($_, 'pg_hba.conf', sub { s/.*replicator.*\n// }) for $cluster->names;
    return;
}

sub restore_role {
    my ($primary) = @_;
    return $cluster->until_true(60, 'the role is restored',
        sub { ($cluster->try_sql($primary, q{ALTER ROLE replicator LOGIN PASSWORD 'secret'}))[0] == 0 });
}

$cluster->try_change(q{A template of `pg_hba.conf` drops the members' lines},
    make => sub { apply_template(); $cluster->reload },
    says => qr/refuses the other members' login.*a failover is not possible/s);
end_short_form();

$cluster->try_change('The same template, without a reload',
    make => \&apply_template,
    says => qr/has not reloaded its changed pg_hba[.]conf/);

$cluster->try_change('An edit leaves a typo in `pg_hba.conf`',
    make => sub { $cluster->edit($_[0], 'pg_hba.conf', sub { $_ .= "host all all 192.0.2.0/24 scram\n" }) },
    says => qr/pg_hba[.]conf has an error in line 4/);

$cluster->try_change(q{`ALTER ROLE` changes the members' password},
    make => sub { $cluster->sql($_[0], q{ALTER ROLE replicator PASSWORD 'another'}) },
    says => qr/refuses the other members' login/, undo => \&restore_role);

$cluster->try_change(q{`ALTER ROLE` gives the members' role `NOLOGIN`},
    make => sub { $cluster->sql($_[0], 'ALTER ROLE replicator NOLOGIN') },
    says => qr/refuses the other members' login/, undo => \&restore_role);

$cluster->try_change(q{A cleanup deletes a standby's password file},
    make => sub { unlink $cluster->data($_[1]) . '/password' },
    says => qr/cannot log in to \w+: [^\n]*password/);

$cluster->try_change(q{`ALTER ROLE` changes an application's password or settings},
    make => sub { $cluster->sql($_[0], q{ALTER ROLE app PASSWORD 'new'; ALTER ROLE app SET search_path = public}) });

done_testing();
