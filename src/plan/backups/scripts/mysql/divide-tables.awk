# Writes one file for each database, from the number after `count` on, without the final definitions of any views. A
# name with a line break could forge a beginning.
# Each line arrives in pieces, followed by an empty one: mawk takes quadratic time to read a long line.
!inside && /^CREATE DATABASE \/\*!32312 / { close(file); file = (++count) ".tables.sql"; printf "%s", header >file; uses = 0 }
!inside && /^USE / { uses++ }
{ inside = !inside || $0 != ""; piece = inside ? $0 : "\n" }
!file { header = header piece }
file && uses < 2 { printf "%s", piece >file }
END { if (count != expected) { print "the dump has " count + 0 " of " expected " databases" >"/dev/stderr"; exit 1 } }
