# Divides the statements of `globals.sql`: the superuser's own attributes go to `superuser`, the settings of roles to
# `settings`, and all others to `globals`, except those in the file `existing`. A role can have any text in its settings,
# even one that does not load. So a line between quotes starts no statement. The dump doubles each quote.
FILENAME == "existing" { existing[$0]; next }
function isOwn(verb, rest) { return index($0, verb user rest) == 1 || index($0, verb "\"" user "\"" rest) == 1 }
!quote {
  user = ENVIRON["PGUSER"]
  if (/^--/ || $0 in existing || isOwn("CREATE ROLE ", ";")) next
  file = isOwn("ALTER ROLE ", " WITH ") ? "superuser" : "globals"
  if (/^ALTER ROLE ([^ "]+|("[^"]*")+) SET /) file = "settings"
  if (/^.restrict /) print >"settings"
}
{
  print >file; gsub(/[^'"]+/, "")
  for (at = 1; (mark = substr($0, at, 1)) != ""; at++) quote = !quote ? mark : mark == quote ? "" : quote
}
