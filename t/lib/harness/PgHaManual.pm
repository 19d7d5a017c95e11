# SPDX-License-Identifier: PostgreSQL
#
# Reads the manual for tests: the commands of its procedures, and its samples of output. In a sample, names of members,
# addresses, paths, numbers and the width of columns may differ. A line "..." stands for any lines.
package PgHaManual;

use strict;
use warnings;
use Exporter 'import';
use PgHaCluster;
use Test::More;

our @EXPORT = qw(manual_shows);

my $fenced_block = qr/^ *```\w*\n.*?^ *```\n/ms;

# Returns the heading and the text of each section, as a list of pairs.
sub sections {
    my ($text) = @_;
    my @sections;
    for my $part ($text =~ /($fenced_block|^[^\n]*\n)/mg) {
        if ($part =~ /\A\#+ (.*)/) { push @sections, $1, ''; }
        elsif (@sections) { $sections[-1] .= $part; }
    }
    return @sections;
}

# A procedure is a section with commands or with numbered steps. Returns their headings.
sub procedures {
    my ($text) = @_;
    my %section = sections($text);
    my @headings = sort grep { $section{$_} =~ /^(?: *```(?:sh|sql)$|1[.] )/m } keys %section;
    return @headings;
}

sub commands_in_block {
    my ($block) = @_;
    my ($indent, $language, $text) = $block =~ /\A( *)```(sh|sql)\n(.*)^ *```/ms or return;
    $text =~ s/^$indent//mg;
    my $line = qr/(?:"[^"]*"|'[^']*'|\\\n|\#.*|[^\n"'\#])+/;    # a quotation or a backslash continues it
    return map { +{ language => $language, text => $_ } } $language eq 'sql' ? $text : $text =~ /($line)\n/g;
}

sub commands_in_step {
    my ($step) = @_;
    return map { +{ language => /^pg_hactl/ ? 'sh' : 'sql', text => s/\s+/ /gr } }
        grep { /^(?:pg_hactl|SELECT|ALTER)\s/ } $step =~ /`([^`]+)`/g;
}

sub text_of {
    my ($page, $heading) = @_;
    my %section = sections(PgHaCluster::from_tree($page));
    return $section{$heading} // die "$page has no section \"$heading\"\n";
}

# Returns a section's commands in their order, each with its language and text: the lines of its shell blocks, its SQL
# blocks, and the commands in the sentences of its numbered steps.
sub commands_of {
    my ($page, $heading) = @_;
    my @commands;
    for my $part (split /($fenced_block)/, text_of($page, $heading)) {
        push @commands, $part =~ /\A *```/ ? commands_in_block($part)
            : map { commands_in_step($_) } grep {/\A\n*(?:\d+[.]|  ) /} split /\n\n/, $part;
    }
    return @commands;
}

# Returns the code in a section's sentences that matches the pattern, in its order. There must be some.
sub code_of {
    my ($page, $heading, $pattern) = @_;
    my @code = grep {/$pattern/} map { s/\s+/ /gr } (text_of($page, $heading) =~ s/$fenced_block//gr) =~ /`([^`]+)`/g;
    return @code ? @code : die "$page has no code with $pattern under \"$heading\"\n";
}

# Returns the lines of a section's first block of settings.
sub settings_of {
    my ($page, $heading) = @_;
    my ($block) = text_of($page, $heading) =~ /^ *```ini\n(.*?)^ *```/ms
        or die "$page has no settings under \"$heading\"\n";
    return $block =~ s/^ +//mgr;
}

# Returns test/procedures.txt as a hash: {PAGE}{HEADING} is what follows the heading's colon.
sub listed_procedures {
    my ($page, %listed);
    for (split /\n/, PgHaCluster::from_tree('test/procedures.txt')) {
        if (/^(\S+[.]md)$/) { $page = $1; }
        elsif (/^  (.*): (.*)/) { $listed{$page}{$1} = $2; }
    }
    return %listed;
}

# Returns the page's first text block that has the pattern.
sub sample {
    my ($page, $pattern) = @_;
    my ($sample) = grep { /$pattern/ } PgHaCluster::from_tree($page) =~ /^```text\n(.*?)^```/msg;
    return $sample // die "$page has no sample with $pattern\n";
}

sub without_values {
    my ($text) = @_;
    for ($text) {
        s/\b(?:db\d|london|paris|rome|127[.][\d.]+)\b/MEMBER/g;
        s{(?<= )/\S+}{PATH}g;
        s/\b[\d.]+ (?:bytes|[kMG]B)\b/SIZE/g;
        s{\b\d[\dA-F.:/+-]*}{NUMBER}g;
        s/ +/ /g;
        s/ $//mg;
    }
    return $text;
}

sub is_shown {
    my ($sample, $output) = @_;
    my $lines = join '', map { $_ eq "...\n" ? '(?:.*\n)*?' : quotemeta } split /^/, without_values($sample);
    return scalar(without_values($output) =~ /^$lines/m);
}

sub manual_shows {
    my ($page, $pattern, $output) = @_;
    my $sample = sample($page, $pattern);
    ok(is_shown($sample, $output), "$page shows this output") or diag("printed:\n$output\nsample:\n$sample");
    return ok(!is_shown($sample =~ s/.*\K\b[a-z]{2,}\b/another word/sr, $output), 'control: a changed sample differs');
}

1;
