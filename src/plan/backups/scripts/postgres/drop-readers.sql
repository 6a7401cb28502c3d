-- Drops the readers of all dumps that have ended. Any app can keep a role from being dropped, by a grant to it. So each
-- reader has a new name, and the dump of that app's database removes the grant.
DO $$DECLARE reader regrole; BEGIN
  FOR reader IN SELECT oid FROM pg_roles WHERE rolname ~ '^photoncloud_dump_' AND rolbypassrls AND rolname NOT IN (
    SELECT application_name FROM pg_stat_activity WHERE usename = current_user AND pid <> pg_backend_pid())
  LOOP
    BEGIN
      IF reader IN (SELECT refobjid FROM pg_shdepend) THEN EXECUTE format('DROP OWNED BY %s', reader); END IF;
    EXCEPTION WHEN OTHERS THEN NULL; END;
    BEGIN EXECUTE format('DROP ROLE %s', reader); EXCEPTION WHEN OTHERS THEN NULL; END;
  END LOOP;
END$$
