#!/bin/sh -e
# What a dump and a load both need to write their statements. The server must be running.

quote=$(printf '\140')
wildcards='[_%\\]'
[ "$(sql -e 'SELECT @@partial_revokes' 2>/dev/null)" != 1 ] || wildcards='a^'

# Sets `identifier` to the database `$name`, and `pattern` to its form in a GRANT, where `_` matches any character.
quote_name() {
  identifier=$quote$(printf %s "$name" | sed "s/$quote/&&/g")$quote
  pattern=$(printf %s "$identifier" | sed "s/$wildcards/\\\\&/g")
}

# quoted COLUMN: prints the arguments of concat() that turn the column into an identifier.
quoted() { echo "char(96), replace($1, char(96), repeat(char(96), 2)), char(96)"; }

# end_sessions USER: the server continues a statement after its client has exited.
end_sessions() {
  sql -e "SELECT concat('KILL ', id, ';') FROM information_schema.processlist WHERE user = '$1' ORDER BY id" |
    sql --force 2>/dev/null || true
}
