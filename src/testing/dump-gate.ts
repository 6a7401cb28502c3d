// Stops the real pg_dump in the middle of its rows, as if the database were large, for as long as a test needs.

export const gate = {
  /** Creates a table whose last row is in its TOAST table. pg_dump reads the tables in the order of their names. */
  create: `CREATE TABLE gate (t text); ALTER TABLE gate ALTER t SET STORAGE EXTERNAL;
    INSERT INTO gate SELECT repeat('x', 1000) FROM generate_series(1, 1000); INSERT INTO gate VALUES (repeat('x', 10000))`,
  /** Begins a transaction of the superuser, during which no session can read that row. */
  close: `BEGIN; DO $$BEGIN EXECUTE format('REINDEX TABLE pg_toast.pg_toast_%s', 'gate'::regclass::oid); END$$`,
};
