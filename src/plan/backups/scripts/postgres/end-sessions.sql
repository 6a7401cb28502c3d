-- Ends the other sessions of the database. A session that is still starting has only a lock.
SELECT pg_terminate_backend(pid) FROM (
  SELECT pid FROM pg_locks WHERE classid = 'pg_database'::regclass AND objid = (SELECT oid FROM pg_database WHERE datname = current_database())
  UNION SELECT pid FROM pg_stat_activity WHERE datid = (SELECT oid FROM pg_database WHERE datname = current_database()) AND usesysid IS NOT NULL
) sessions WHERE pid <> pg_backend_pid()
