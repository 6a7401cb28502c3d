#!/bin/sh -e
# Loads the tables of a database through a loader with access to nothing else, but for the sequences in its file of
# grants. If that fails, a trusted database gets a retry with all sequences, and so does each one on a scratch server.
# A database that is left out is dropped again after each later one, which may have created a placeholder in it.

will_retry() { [ "$step" = tables ] && { [ "$is_scratch" ] || trusts "$name"; }; }

# Prints the statements that let a loader use each sequence that the load has created so far.
list_sequence_grants() {
  sql -e "SELECT concat('EXECUTE IMMEDIATE 0x', hex(concat('GRANT SELECT, INSERT ON ',
  $(quoted table_schema), '.', $(quoted table_name), ' TO photoncloud_load$number@''127.0.0.1''')), ';')
FROM information_schema.tables WHERE table_type = 'SEQUENCE' AND hex(table_schema) NOT IN (hex('mysql'), hex('sys'))"
}

tables() {
  quote_name
  drop="SET foreign_key_checks = 0; DROP DATABASE IF EXISTS $identifier" grants=$dump/$number.grants.sql code=0
  printf '%s;\n' "$drop" | administer || exit

  if [ "$step" = retries ]; then
    grants=sequences
    list_sequence_grants >sequences || exit
  else
    printf '%s;\n' "CREATE USER $(account "$number") IDENTIFIED BY '$password'" "GRANT REFERENCES ON *.* TO $(account "$number")" \
      "GRANT ALL ON $pattern.* TO $(account "$number")" | administer || exit
    accounts="$(account "$number"), $accounts"
  fi

  { [ ! -s "$grants" ] || administer <"$grants"; } && (
    user=photoncloud_load$number
    sql --local-infile=0
  ) ||
    {
      code=1
      will_retry || printf '%s;\n' "$drop" >>drops
    }
  [ ! -e drops ] || administer <drops || exit
  return $code
}
