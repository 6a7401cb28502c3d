-- Creates the login for a list, and lends its role what it lacks to create the entries, for example if the superuser
-- has created them. Writes the statements that undo this to the file `undo`; the login owns objects only if a function
-- has reset the role.
-- The role could write its own copy of a function in a trusted language that runs with the caller's rights, so EXECUTE
-- on it is harmless. pg_depend is no guide: an app can make its objects depend on anything. The role pg_database_owner
-- can have no members. The server would drop the temporary table only after the client has exited, and until then it
-- counts as a new object of the superuser.
--
-- The query after `NOT IN` leaves out the schemas in which only the lack of USAGE keeps the role from data or from a
-- privileged function. With USAGE, its code could store a view on them, which outlasts the load. A relocatable extension
-- does not rely on its schema for protection.
\set list `cat list`
CREATE ROLE :"loader" LOGIN PASSWORD :'password';
SELECT format('GRANT %s TO %I', CASE :'role' WHEN 'pg_database_owner' THEN datdba::regrole::text ELSE quote_ident(:'role') END, :'loader')
  FROM pg_database WHERE datname = current_database() AND :'role' <> :'loader' \gexec
SELECT format('GRANT CONNECT ON DATABASE %I TO %I', current_database(), :'loader') \gexec
CREATE TEMPORARY TABLE lent AS
  SELECT format('%s ON SCHEMA %I', need, nspname) AS privilege FROM pg_namespace, unnest('{USAGE,CREATE}'::text[]) need
    WHERE (:'list' ~ ('(?n)^[0-9; ]+[A-Z ]+ ' || regexp_replace(nspname, E'\\W', E'\\\\\\&', 'g') || ' ')
        OR need = 'USAGE' AND nspname !~ '^pg_' AND oid NOT IN (SELECT namespace FROM (
    SELECT p.tableoid, p.oid, pronamespace, proowner FROM pg_proc p JOIN pg_language l ON l.oid = prolang
      WHERE (prosecdef OR NOT lanpltrusted AND provolatile <> 'i')
        AND (has_function_privilege(:'role', p.oid, 'EXECUTE') OR prorettype = 'trigger'::regtype AND :'list' ~ '(?n)^[0-9; ]+TRIGGER ')
    UNION ALL SELECT tableoid, oid, relnamespace, relowner FROM pg_class
      WHERE has_any_column_privilege(:'role', oid, 'SELECT,INSERT,UPDATE') OR has_table_privilege(:'role', oid, 'DELETE,TRUNCATE,TRIGGER')
  ) objects (class, id, namespace, holder)
  WHERE pg_get_userbyid(holder) <> :'role'
    AND (class, id) NOT IN (SELECT classid, objid FROM pg_depend JOIN pg_extension e ON e.oid = refobjid WHERE deptype = 'e' AND extrelocatable))
        OR :'role' = :'loader' AND nspowner IN (SELECT oid FROM pg_roles WHERE NOT rolsuper))
      AND NOT has_schema_privilege(:'role', oid, need) AND (need = 'USAGE' OR :'role' <> :'loader')
  UNION ALL SELECT format('%s ON %s', need, oid::regclass) FROM pg_class, unnest('{INSERT,TRIGGER,REFERENCES}'::text[]) need
    WHERE oid >= 16384 AND relkind IN ('r', 'p', 'v') AND NOT has_table_privilege(:'role', oid, need) AND CASE need
      WHEN 'INSERT' THEN pg_get_userbyid(relowner) = :'role' AND NOT has_any_column_privilege(:'role', oid, need)
      WHEN 'TRIGGER' THEN :'list' ~ '(?n)^[0-9; ]+TRIGGER ' AND :'role' IN (pg_get_userbyid(relowner), :'loader')
      ELSE :'list' ~ '(?n)^[0-9; ]+FK ' AND NOT has_any_column_privilege(:'role', oid, need) END
  UNION ALL SELECT format('EXECUTE ON FUNCTION %s', oid::regprocedure) FROM pg_proc
    WHERE NOT has_function_privilege(:'role', oid, 'EXECUTE') AND (:'list' ~ '(?n)^[0-9; ]+TRIGGER ' AND prorettype = 'trigger'::regtype
      OR oid >= 16384 AND NOT prosecdef AND prolang IN (SELECT oid FROM pg_language WHERE lanpltrusted)
        AND pg_get_function_result(oid) IS NOT NULL);
SELECT format('REVOKE %s FROM %I;', privilege, :'role') FROM lent
  UNION ALL SELECT format('REASSIGN OWNED BY %I TO %I; DROP OWNED BY %1$I; DROP ROLE %1$I;', :'loader', :'role')
  UNION ALL SELECT format('ALTER DATABASE %I CONNECTION LIMIT 0;', datname) FROM pg_database
    WHERE datname = current_database() AND datconnlimit = 0 \g undo
SELECT format('GRANT %s TO %I', privilege, :'role') FROM lent
  UNION ALL SELECT format('ALTER DATABASE %I CONNECTION LIMIT -1', datname) FROM pg_database
    WHERE datname = current_database() AND datconnlimit = 0 \gexec
DROP TABLE lent;
