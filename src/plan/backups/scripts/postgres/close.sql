-- Closes the database, and writes the statements that undo this to the file `reopen`. Its owner could lift a limit.
SELECT format('ALTER DATABASE %I OWNER TO %s; ALTER DATABASE %1$I CONNECTION LIMIT %3$s;', datname, datdba::regrole, datconnlimit)
  FROM pg_database WHERE datname = current_database() \g reopen
SELECT format('ALTER DATABASE %I OWNER TO CURRENT_USER', current_database()),
  format('ALTER DATABASE %I CONNECTION LIMIT 0', current_database()) \gexec
