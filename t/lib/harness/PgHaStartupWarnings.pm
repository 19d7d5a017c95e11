# SPDX-License-Identifier: PostgreSQL
#
# Finds the warnings of PostgreSQL's startup process in server logs.  Recovery continues after a warning, even if it has
# lost something.  So each warning that a test has not declared fails that test when its cluster ends.
package PgHaStartupWarnings;

use strict;
use warnings;
use Exporter qw(import);
use List::Util qw(any uniq);

our @EXPORT_OK = qw(expect_startup_warning);

# A correct recovery can give these, depending on the moment of a crash or a copy.
my @expected = (
    # It repeats the end of a prepared transaction, or a PREPARE whose state file it has already loaded.
    qr/^removing stale two-phase state /,
    qr/^could not recover two-phase state file /,
    # It repeats a DROP DATABASE.
    qr{^could not open directory "(?:base|pg_tblspc/\d+/PG_\w+)/\d+": No such file},
    qr/^some useless files may be left behind in old database directory /,
    # A standby runs without pg_ha, which would choose its primary.
    qr/^specified neither "?primary_conninfo"? nor /,
);

# Accepts the warnings whose text matches, on all servers of this test file.
sub expect_startup_warning {
    my (@patterns) = @_;
    push @expected, @patterns;
    return;
}

# Not each log_line_prefix has the type of the process, so the first message of a recovery gives its ID.
sub warnings_in {
    my ($log) = @_;
    my ($startup, @warnings) = ('');
    open my $in, '<', $log or return;
    while (my $line = <$in>) {
        my ($prefix, $level, $text) = $line =~ /^(.*?)\b(LOG|WARNING):  (.*)/ or next;
        my ($pid) = $prefix =~ /\[(\d+)\]/ or next;
        $startup = $pid if $text =~ /^database system (?:shutdown )?was /;
        $startup = '' if $text =~ /^database system is ready to accept connections|^starting PostgreSQL /;
        push @warnings, $text if $level eq 'WARNING' && ($pid eq $startup || $prefix =~ / startup: \z/);
    }
    close $in;
    return @warnings;
}

# Returns one line for each different warning in these files that is not expected.
sub unexpected_in {
    my (@logs) = @_;
    my @found;
    for my $log (grep { defined && -f } uniq @logs) {
        for my $text (uniq warnings_in($log)) {
            push @found, "the startup process has warned in $log: $text" if !any { $text =~ $_ } @expected;
        }
    }
    my $hint = 'if that is intended, call expect_startup_warning(qr/.../) of t/lib/harness/PgHaStartupWarnings.pm';
    return map { "$_ ($hint)" } @found;
}

1;
