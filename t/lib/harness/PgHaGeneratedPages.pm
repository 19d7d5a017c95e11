# SPDX-License-Identifier: PostgreSQL
#
# Makes the generated parts of docs/reference from the product's own texts: --help, the catalogs, /metrics, the alert
# rules and the tables of codes. A page has each part between "<!-- generated: NAME -->" and "<!-- end -->", and the
# rest of it is written by hand. No part may depend on the host, or on the version of PostgreSQL.
package PgHaGeneratedPages;

use strict;
use warnings;
use JSON::PP qw(decode_json);
use List::Util qw(first pairs uniq);
use Text::Wrap ();

# The files of the tree that parts() needs.
our @sources = qw(contrib/prometheus/pg_ha.rules.yml src/core/event_codes.txt src/core/fitness.cpp);

# A setting, function or view belongs to the first group whose pattern it matches.
my @setting_groups = (
    'Identity' => qr/^(?:node_name|cluster_name|mode|state_directory|tags|zone)$/,
    'Network and authentication' => qr/^(?:peers|port|listen_|advertise_|replication_conninfo|secret_|ssl_)/,
    'Failover' => qr/^(?:lease_|heartbeat_|failover_|voter|unfit_|wal_stall_|address_probes|ignored_|warm_)/,
    'Replication' => qr/^(?:synchronous|min_sync_|max_lag_|max_read_|retention_|removal_)|slot/,
    'Sessions' => qr/^(?:fence_|require_)/,
    'Routers' => qr/router|lock_holder|transaction|^(?:drain_|reclaim_|repeat|reuse_|key_)/,
    'Backup repository' => qr/repository/,
    'Backup schedule' => qr/^backup_/,
    'HTTP and hooks' => qr/^(?:http_|hook_|webhook_|promotion_command)/,
    'Other settings' => qr/^/,
);
my @function_groups = (
    applications => qr/^ha_(?:is_primary|primary|transaction_|wait_for)/,
    configuration => qr/^ha_config_/,
    jobs => qr/^ha_(?:rolling_restart|backup_|cancel_job|doctor)/,
    administration => qr/^/,
);
my @view_groups = (health => qr/^ha_health$/, views => qr/^/);

my $commands_for_common = 5;    # an option is common if so many commands have it

my %link_of;    # by the name of a setting, function or view

# ---- Markdown ---------------------------------------------------------------------------------------

sub as_code {
    my ($text) = @_;
    my $link = $link_of{ $text =~ s/[(][)]$//r };
    return $link ? "[`$text`]($link)" : "`$text`";
}

sub marked_word {
    my ($word) = @_;
    my ($name, $rest) = $word =~ /^(.*?)((?:'s)?[.:]*)$/;
    return $word if $name eq 'pg_ha' || $name !~ m{[_=\$\{*]|://|^/|^-[-a-zA-Z]};
    return as_code($name) . $rest;
}

# Turns plain text into sentences of Markdown, in which quotations, calls, options and identifiers are code.
sub marked {
    my ($text) = @_;
    $text =~ s/\s+/ /g;
    $text =~ s/^ | $//g;
    my $command = qr/pg_hactl (?:backup \w+|follow|restore|run)(?: --\w+)?/;
    my $phrase = qr{\w+[(][^()]*[)]|[\w.]+ = \w+|(?<!\w)'[^']+'(?!\w)|postgresql://\S+|$command};
    $text =~ s{"([^"]+)"|($phrase)|([^\s"(),;]+)}{defined $3 ? marked_word("$3") : as_code($1 // $2)}ge;
    return $text =~ /[.]$/ ? $text : "$text.";
}

# A null byte stands for a space at which no line may end.
sub wrapped {
    my ($text, $first_indent, $indent) = @_;
    local $Text::Wrap::columns = 101;
    local $Text::Wrap::huge = 'overflow';
    local $Text::Wrap::unexpand = 0;
    $text =~ s/ (?=\d+[.] )/\0/g;    # at the start of a line, it would begin a list
    $text =~ s/\d\K (?=(?:m?s|[kMG]B)\b|%)/\0/g;
    return Text::Wrap::wrap($first_indent, $indent, $text) =~ tr/\0/ /r . "\n";
}

sub paragraph { my ($text) = @_; return wrapped($text, '', '') . "\n"; }
sub list { my (@items) = @_; return @items ? join('', map { wrapped($_, '- ', '  ') } @items) . "\n" : ''; }
sub names { my (@names) = @_; return join ', ', map {"`$_`"} @names; }

# Returns pairs of a key and its items, in the order in which the keys first occur.
sub grouped {
    my ($key_of, @items) = @_;
    my %items;
    push @{ $items{ $key_of->($_) } }, $_ for @items;
    return map { [ $_, $items{$_} ] } uniq map { $key_of->($_) } @items;
}

# Returns pairs of a group's name and its rows, in the order of the groups.
sub in_groups {
    my ($groups, @rows) = @_;
    my %rows;
    for my $row (@rows) {
        push @{ $rows{ (first { $row->{name} =~ $_->value } pairs @$groups)->key } }, $row;
    }
    return map { [ $_->key, $rows{ $_->key } // [] ] } pairs @$groups;
}

# ---- the programs -----------------------------------------------------------------------------------

sub parsed_option {
    my ($section, $lines) = @_;
    my ($short, $name, $value, $default, $text)
        = $lines =~ m{^  (?:(-\w) \[ )?(--[\w-]+)(?: \])?( [A-Z][A-Z\[\]:,.=/]*(?=\s))?(?: \(=(.*?)\))?\s+(.*)}s
        or die "cannot read the option: $lines\n";
    my $syntax = names(grep {defined} $short, $name . ($value // ''));
    $text .= " (default: \"$default\")" if defined $default;
    return { section => $section, name => $name, item => "$syntax: " . marked($text) };
}

sub parsed_help {
    my ($help) = @_;
    my ($description, $usage, $sections, $exit_status) = $help =~ /\A(.*?)\n\nUsage: (.*?)\n\n(.*)^Exit status: (.*)/ms
        or die "cannot read the help: $help\n";
    my @options;
    for my $section (pairs $sections =~ /^(\S.*):\n((?: .*\n)+)/mg) {
        push @options, map { parsed_option($section->key, $_) } split /^(?=  -)/m, $section->value;
    }
    return { description => $description, usage => "```sh\n" . ($usage =~ s/^ +//mgr) . "\n```\n\n",
        options => [ grep { $_->{name} ne '--help' } @options ], exit_status => $exit_status };
}

# Returns a paragraph with the statuses that the page's table does not explain.
sub special_exit_statuses {
    my ($text) = @_;
    my $failure = qr/refused|failed|failure|interrupted|not finished|not confirmed/;
    my $usual = qr/^(?:0 (?:success|passed)|1 (?:$failure|, | or )+|2 .*no primary|3 .*reachable|4 invalid .* line)$/;
    my @special = grep { !/$usual/ } split /, (?=\d )/, $text =~ s/[.]\n$//r =~ tr/\n/ /r;
    return @special ? paragraph('Exit status: ' . marked(join '; ', @special)) : '';
}

# Leaves out the common options. For several options that an earlier command has too, it refers to that command.
# $home_of has the first command of each option.
sub options_of_command {
    my ($command, $is_common, $home_of) = @_;
    my @options = grep { !$is_common->{ $_->{item} } } @{ $command->{options} };
    my $text = '';
    for my $section (grouped(sub { $_[0]{section} }, @options)) {
        my ($heading, $options) = @$section;
        my (@items, @references);
        for my $group (grouped(sub { $home_of->{ $_[0]{item} } //= $command->{name} }, @$options)) {
            my ($home, $same) = @$group;
            my $link = "[`$home`](#" . $home =~ tr/ /-/r . ')';
            if ($home eq $command->{name} || @$same == 1) { push @items, map { $_->{item} } @$same; }
            else { push @references, names(map { $_->{name} } @$same) . ": as for $link."; }
        }
        $text .= ($heading eq 'Options' ? '' : paragraph("$heading:")) . list(@items, @references);
    }
    return $text;
}

# The heading has the command's name, and the top of the page has its usual privileges.
sub description_of_command {
    my ($command) = @_;
    my $text = $command->{description} =~ s/^pg_hactl $command->{name} (?:--\S+ )?(?!is )([a-z])/\u$1/r;
    $text =~ s/^Run it on any member .* ha_operator[.]$//m;
    return join '', map { paragraph(marked($_)) } split /\n\n/, $text;
}

sub hactl_parts {
    my ($help_of) = @_;
    my @commands;
    for my $task (pairs $help_of->('pg_hactl') =~ /^(\S.*):\n((?:  pg_hactl .*\n)+)/mg) {
        for my $name ($task->value =~ /^  pg_hactl (.*?)  /mg) {
            my $help = parsed_help($help_of->('pg_hactl', split / /, $name));
            push @commands, { %$help, name => $name, task => $task->key };
        }
    }
    my @options = grouped(sub { $_[0]{item} }, map { @{ $_->{options} } } @commands);
    my @common = map { $_->[0] } grep { @{ $_->[1] } >= $commands_for_common } @options;
    my %is_common = map { $_ => 1 } @common;
    my %home_of;
    my %parts = (common => list(@common), commands => '');
    for my $task (grouped(sub { $_[0]{task} }, @commands)) {
        $parts{commands} .= "## $task->[0]\n\n";
        for my $command (@{ $task->[1] }) {
            $parts{commands} .= join '', "### $command->{name}\n\n", $command->{usage},
                description_of_command($command), options_of_command($command, \%is_common, \%home_of),
                special_exit_statuses($command->{exit_status});
        }
    }
    return \%parts;
}

sub router_options {
    my ($text) = @_;
    my $help = parsed_help($text);
    return join '', $help->{usage}, paragraph('Exit status: ' . marked($help->{exit_status})),
        map { ("## $_->[0]\n\n", list(map { $_->{item} } @{ $_->[1] })) }
        grouped(sub { $_[0]{section} }, @{ $help->{options} });
}

# ---- the catalogs -----------------------------------------------------------------------------------

my $settings_query = <<'END';
SELECT substr(name, 7) AS name, vartype, unit, min_val, max_val, enumvals, boot_val, context, short_desc, extra_desc,
       substr(name, 7) IN (SELECT name FROM ha_settings) AS is_protocol
FROM pg_settings WHERE name LIKE 'pg\_ha.%' ORDER BY name COLLATE "C"
END

# The order of the OIDs is that of the extension's script, which is sorted by subject.
my $objects_query = <<'END';
SELECT coalesce(proname, relname) AS name, obj_description(objid, classid::regclass::name) AS comment, prokind,
       pg_get_function_arguments(p.oid) AS arguments, prorettype::regtype::text AS result,
       (SELECT json_agg(json_build_object('name', attname, 'comment', col_description(attrelid, attnum),
                                          'type', atttypid::regtype::text) ORDER BY attnum)
        FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0) AS columns
FROM pg_depend JOIN pg_extension e ON e.oid = refobjid AND e.tableoid = refclassid AND extname = 'pg_ha'
LEFT JOIN pg_proc p ON p.oid = objid AND p.tableoid = classid
LEFT JOIN pg_class c ON c.oid = objid AND c.tableoid = classid
WHERE coalesce(proname, relname) IS NOT NULL ORDER BY objid
END

my %units = (
    ms => [ Milliseconds => h => 3_600_000, min => 60_000, s => 1000, ms => 1 ],
    s => [ Seconds => d => 86_400, h => 3600, min => 60, s => 1 ],
    kB => [ Kilobytes => GB => 1024**2, MB => 1024, kB => 1 ],
    MB => [ Megabytes => GB => 1024, MB => 1 ],
);
my %contexts = (postmaster => 'restart', sighup => 'reload', user => 'session', superuser => 'superuser',
    internal => 'read-only');

# Returns the value as SHOW prints it.
sub setting_value {
    my ($setting, $value) = @_;
    return 'empty' if $value eq '';
    return "`$value`" if !$setting->{unit} || $value <= 0;
    my (undef, @sizes) = @{ $units{ $setting->{unit} } };
    my $unit = first { $value % $_->value == 0 } pairs @sizes;
    return '`' . $value / $unit->value . $unit->key . '`';
}

sub setting_text {
    my ($setting) = @_;
    my %types = (bool => 'Boolean', enum => 'One of ' . names(@{ $setting->{enumvals} // [] }));
    my $type = $setting->{unit} ? $units{ $setting->{unit} }[0] : $types{ $setting->{vartype} };
    $type //= ucfirst $setting->{vartype};
    $type .= ', ' . join ' to ', map { setting_value($setting, $_) } @$setting{qw(min_val max_val)}
        if defined $setting->{max_val} && $setting->{max_val} < 2**31 - 1;
    my $context = $contexts{ $setting->{context} } . ($setting->{is_protocol} ? ', protocol' : '');
    my $default = setting_value($setting, $setting->{boot_val});
    my $description = join ' ', grep {defined} @$setting{qw(short_desc extra_desc)};
    $description =~ s/With $_,/With "$_",/ for @{ $setting->{enumvals} // [] };
    return "### pg_ha.$setting->{name}\n\n" . paragraph("$type; default: $default; $context. " . marked($description));
}

sub short_types { my ($text) = @_; return $text =~ s/double precision/float8/gr =~ s/stamp with time zone/stamptz/gr; }

sub comment_of {
    my ($object, $owner) = @_;
    return marked($object->{comment} // die(($owner ? "$owner." : '') . "$object->{name} has no comment\n"));
}

sub function_text {
    my ($function) = @_;
    # Which names need quotes depends on the version of PostgreSQL.
    my @arguments = map { s/^IN |"|::.*//gr } split /, /, short_types($function->{arguments});
    my @columns = map {/^OUT (\w+)/} @arguments;
    my $call = "$function->{name}(" . join(', ', map {tr/ /\0/r} grep { !/^OUT / } @arguments) . ')';
    my $result = @columns ? '(' . join(', ', @columns) . ')' : $function->{result};
    $call = $function->{prokind} eq 'p' ? "CALL $call" : $result eq 'void' ? $call : "$call RETURNS $result";
    return "### $function->{name}\n\n" . paragraph("`$call`") . paragraph(comment_of($function));
}

# Columns with the same comment share an item. So do those that an earlier view has, whose name $view_of has for each.
sub view_text {
    my ($view, $view_of) = @_;
    my @columns = @{ $view->{columns} };
    for my $column (@columns) {
        my $comment = comment_of($column, $view->{name});
        my $first = $view_of->{"$column->{name} $comment"} //= $view->{name};
        $column->{is_own} = $first eq $view->{name};
        $column->{text} = $column->{is_own} ? $comment : 'As in ' . as_code($first) . '.';
    }
    my @items;
    for my $group (grouped(sub { $_[0]{text} }, @columns)) {
        my ($text, $same) = @$group;
        my @types = map { short_types($_->{type}) } @$same;
        my $types = !$same->[0]{is_own} ? '' : ' (' . join(', ', uniq(@types) == 1 ? $types[0] : @types) . ')';
        push @items, names(map { $_->{name} } @$same) . "$types: $text";
    }
    return "### $view->{name}\n\n" . paragraph(comment_of($view)) . list(@items);
}

sub is_internal { my ($object) = @_; return ($object->{comment} // '') =~ /^Internal: /; }

sub object_parts {
    my (@objects) = @_;
    my @public = grep { !is_internal($_) } @objects;
    my %parts = (internal => paragraph(names(sort map { $_->{name} } grep { is_internal($_) } @objects) . '.'));
    my %view_of;
    $parts{ $_->[0] } = join '', map { function_text($_) } @{ $_->[1] }
        for in_groups(\@function_groups, grep { !$_->{columns} } @public);
    $parts{ $_->[0] } = join '', map { view_text($_, \%view_of) } @{ $_->[1] }
        for in_groups(\@view_groups, grep { $_->{columns} } @public);
    return %parts;
}

# ---- codes, metrics and alerts ----------------------------------------------------------------------

sub event_codes {
    my ($table) = @_;
    return list(map { names(split / /, $_->key) . ': ' . marked($_->value) } pairs $table =~ /^([\w ]+): (.*)/mg);
}

sub defect_codes {
    my ($source) = @_;
    my %promotion = (impossible => 'is not elected', last_resort => 'is elected only as a last resort',
        fit => 'can be elected');
    my @defects;
    while ($source =~ m{(?:// (.*)\n)? *Rule\{Defect::\w+, "(\w+)", (\w+), Candidacy::(\w+)\}}g) {
        my ($meaning, $code, $can_serve, $candidacy) = ($1, $2, $3, $4);
        my $clients = $can_serve eq 'true' ? 'serves clients' : 'serves no clients';
        push @defects, { effect => "The member $clients, and $promotion{$candidacy}:",
            item => "`$code`: " . comment_of({ name => $code, comment => $meaning }) };
    }
    return join '',
        map { paragraph($_->[0]) . list(map { $_->{item} } @{ $_->[1] }) } grouped(sub { $_[0]{effect} }, @defects);
}

# Metrics with the same help share an item. $help_instead returns a text for a whole family, or nothing.
sub metrics {
    my ($text, $help_instead) = @_;
    my @metrics = map { [ $_->key, $help_instead->($_->key) || $_->value ] } pairs $text =~ /^# HELP (\w+) (.*)/mg;
    return list(map { names(map { $_->[0] } @{ $_->[1] }) . ': ' . marked($_->[0]) }
            grouped(sub { $_[0][1] }, @metrics));
}

sub server_metrics {
    my ($text, $resources) = @_;
    my %is_resource = map { ("pg_ha_member_$_->{name}" => $_->{type} ne 'text') } @{ $resources->{columns} };
    return metrics($text, sub {
        my ($name) = @_;
        return $name =~ /^patroni_/ ? 'As in Patroni.' : $is_resource{$name} ? 'The columns of ha_resources.' : '';
    });
}

sub alerts {
    my ($rules) = @_;
    my %word_for = (name => 'server', scope => 'cluster');
    my @items;
    for my $rule (pairs $rules =~ /- alert: (\w+)\n(.*?summary: [^\n]*)/sg) {
        my ($severity, $summary) = $rule->value =~ /severity: (\w+).*summary: "(.*)"/s;
        $summary =~ s/\{\{ \$labels[.](\w+) \}\}/uc($word_for{$1} \/\/ $1)/ge;
        $summary =~ s/\{\{ \$value .*?\}\}(B?)/$1 ? 'VALUE bytes' : 'VALUE'/ge;
        push @items, '`' . $rule->key . "` ($severity): " . marked($summary);
    }
    return list(@items);
}

# ---- the pages --------------------------------------------------------------------------------------

# Returns the text of each part, by page and name. Dies if an object, a column or a defect has no comment.
# sql and help are functions that return the output of a query and of --help. source has the texts of @sources.
sub parts {
    my (%product) = @_;
    my ($settings, $objects)
        = map { decode_json($product{sql}->("SELECT json_agg(r) FROM ($_) r")) } $settings_query, $objects_query;
    %link_of = ((map { ("pg_ha.$_->{name}" => "settings.md#pg_ha$_->{name}") } @$settings),
        map { ($_->{name} => "sql.md#$_->{name}") } grep { !is_internal($_) } @$objects);
    my ($rules, $events, $defects) = @{ $product{source} }{@sources};
    my $resources = first { $_->{name} eq 'ha_resources' } @$objects;
    return {
        pg_hactl => hactl_parts($product{help}),
        settings => { settings => join '', map { ("## $_->[0]\n\n", map { setting_text($_) } @{ $_->[1] }) }
                in_groups(\@setting_groups, @$settings) },
        sql => { object_parts(@$objects), events => event_codes($events), defects => defect_codes($defects) },
        http => { metrics => server_metrics($product{metrics}, $resources), alerts => alerts($rules) },
        router => { options => router_options($product{help}->('pg_ha_router')),
            metrics => metrics($product{router_metrics}, sub {''}) },
    };
}

# Returns the page with these parts in the place of its old ones.
sub with_parts {
    my ($page, $parts) = @_;
    my %left = %$parts;
    $page =~ s{^(<!-- generated: (\w+) -->\n).*?^(?=<!-- end -->)}
              {"$1\n" . (delete $left{$2} // die "there is no generated part \"$2\"\n")}msge;
    die "the page has no place for the generated part \"$_\"\n" for sort keys %left;
    return $page;
}

1;
