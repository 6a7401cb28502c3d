# Divides the table of contents of an archive, whose lines end with an owner, into lists. Prints `LIST ROLE KIND` for
# each: the role is an oid, 0 for the superuser, or 1 for a role without privileges. `is_inert` in load-list.sh explains
# the kinds. The privileges on the objects of a list are in `LIST.acl`.
FILENAME == "roles" { name = $0; sub(/^[0-9]+ /, "", name); roles[" " name] = $1; next }

# These entries are taken from `OID.dump.secrets`, if that exists.
/^;/ || hasSecrets && $0 ~ secretEntry { next }

/^[0-9]+; [0-9]+ [0-9]+ ((COMMENT|ACL|SECURITY LABEL) - )?DATABASE / { print >"first"; next }

# Event triggers come last, so that the load fires none.
/^[0-9]+; [0-9]+ [0-9]+ ((COMMENT|SECURITY LABEL) - )?EVENT TRIGGER / { print >"last"; next }

# Entries that need all others. PostgreSQL itself refreshes a materialized view as its owner. 826 is the catalog
# pg_default_acl.
/^[0-9]+; (826 |[0-9]+ [0-9]+ (COMMENT|SECURITY|SUBSCRIPTION) |0 [0-9]+ MATERIALIZED VIEW DATA )/ { print >"deferred"; next }

$4 == "ACL" && count { print >(list ".acl"); next }

{
  owner = ""
  for (rest = $0; owner == "" && (at = index(rest, " ")); rest = substr(rest, at + 1))
    if (substr(rest, at) in roles) owner = roles[substr(rest, at)]
  # These entries have no expression of a user. Some need the superuser.
  if (/ $/ || /^[0-9]+; [0-9]+ [0-9]+ (SCHEMA|EXTENSION|PROCEDURAL|CAST|TRANSFORM|ACCESS|OPERATOR|TEXT|COLLATION|CONVERSION|FOREIGN DATA|SERVER|USER|BLOBS?|LARGE|PUBLICATION|ACL) /) owner = 0
  if (owner == "") { print "error: the owner of this entry is unknown: " $0 >"/dev/stderr"; exit 1 }
  if ($4 == "DOMAIN" && owner != 0) print "domain" >"hazards"
  # A trigger has the owner of its table, but another user may have written its condition.
  if ($4 == "TRIGGER" && owner == 0) owner = 1

  kind = "evaluated"
  if ($2 != 0 && $4 ~ /^(FUNCTION|PROCEDURE|VIEW|STATISTICS|TRIGGER)$/) kind = "parsed"
  if ($2 == 1259 && $4 == "TABLE" || $2 == 0 && $5 == "ATTACH") kind = "folded"

  key = owner == 0 ? "0" : owner " " kind
  if (key != previous) { close(list); close(list ".acl"); list = "list" (++count); print list, key }
  previous = key
  print >list
}
