# Turns the rows of SHOW CREATE into statements. Only the administrator may name their definers, but the client can
# take a part of a body for a statement of its own, for example in a comment. A prepared statement is always a single
# one. If the server cannot prepare a definition, a random delimiter keeps the client from dividing it; with binary
# text, the client knows that command only in lower case.
# A program takes its default character set from the database, which may have had another one when the program was
# created.
function unescape(text,    parts, count, at) {
  count = split(text, parts, /\\\\/); text = ""
  for (at = 1; at <= count; at++) { gsub(/\\n/, "\n", parts[at]); gsub(/\\t/, "\t", parts[at]); text = text (at > 1 ? "\\" : "") parts[at] }
  return text
}
function collate(name) {
  if (name != (current ? current : collation)) print "ALTER DATABASE COLLATE '" (current = name) "';" >(number ".programs.sql")
}
END { collate(collation) }
NF == 1 { type = $1; next }
{
  at = type == "VIEW" ? 2 : type == "EVENT" ? 4 : 3; text = $at; file = number (type == "VIEW" ? ".views.sql" : ".programs.sql")
  if (text == "NULL") { print "the user may not read the definition of " $1 >"/dev/stderr"; exit 1 }
  if (type == "VIEW") sub(/^CREATE /, "CREATE OR REPLACE ", text); else collate($(at + 3))
  settings = "SET sql_mode = '" (at > 2 ? $2 : "") "', time_zone = '" (at > 3 ? $3 : "SYSTEM") "', character_set_client = " $(at + 1)
  settings = settings ", collation_connection = " $(at + 2) ";\n"
  if (!prepares) { print settings "delimiter " end "\n" unescape(text) "\n" end "\ndelimiter ;" >file; next }
  gsub(/'/, "''", text)
  print "SET sql_mode = ''; SET NAMES binary; SET @definition = '" text "';\n" settings "EXECUTE IMMEDIATE @definition;" >file
}
