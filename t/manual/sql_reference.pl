# SPDX-License-Identifier: PostgreSQL
#
# Each object of the extension has a comment, and the comments and the reference agree on which objects are internal.
use strict;
use warnings;
use FindBin;
use lib glob "$FindBin::Bin/../lib/*";
use PgHaCluster;
use Test::More;

my $cluster = PgHaCluster->new;
$cluster->init('london');
$cluster->start('london');
$cluster->sql('london', 'CREATE EXTENSION pg_ha');
my ($for_users, $internal) = split /^## Internal objects$/m, PgHaCluster::from_tree('docs/reference/sql.md');

sub problem_of {
    my ($name, $comment) = @_;
    return "$name has no comment" if $comment eq '';
    my $is_marked = $comment =~ /^Internal: /;
    my $is_listed = $internal =~ /`$name(?:\(\))?`/;
    return "$name is listed as internal, but not marked" if $is_listed && !$is_marked;
    return "$name is marked as internal, but not listed" if $is_marked && !$is_listed;
    return "$name is not in the reference" if !$is_marked && $for_users !~ /\b$name\b/;
    return;
}

sub problems {
    return join "\n", map { problem_of(split /\|/, $_, 2) } split /\n/, $cluster->sql('london', <<'END');
SELECT coalesce(proname, relname), coalesce(obj_description(objid, classid::regclass::name), '')
FROM pg_depend JOIN pg_extension e ON e.oid = refobjid AND e.tableoid = refclassid AND extname = 'pg_ha'
LEFT JOIN pg_proc p ON p.oid = objid AND p.tableoid = classid
LEFT JOIN pg_class c ON c.oid = objid AND c.tableoid = classid
WHERE coalesce(proname, relname) IS NOT NULL ORDER BY 1
END
}

is(problems(), '', 'the comments and the reference agree');
$cluster->sql('london', $_) for q{COMMENT ON FUNCTION ha_flush_wal() IS 'For all'}, 'COMMENT ON VIEW ha_links IS NULL',
    q{COMMENT ON FUNCTION ha_pause() IS 'Internal: no'}, 'ALTER FUNCTION ha_resume() RENAME TO ha_unknown';
is(problems(), join("\n", 'ha_flush_wal is listed as internal, but not marked', 'ha_links has no comment',
    'ha_pause is marked as internal, but not listed', 'ha_unknown is not in the reference'),
    'control: each kind of difference is found');
done_testing();
