-- Lists the objects of superusers, with the names by which later entries refer to them.
SELECT oid, name FROM (
  SELECT oid, oid::regclass::text, relowner FROM pg_class WHERE relkind NOT IN ('i', 'I', 't')
  UNION ALL SELECT oid, oid::regprocedure::text, proowner FROM pg_proc
  UNION ALL SELECT oid, oid::regtype::text, typowner FROM pg_type
  UNION ALL SELECT oid, oid::regoperator::text, oprowner FROM pg_operator
) objects (oid, name, owner) WHERE oid >= 16384 AND owner IN (SELECT oid FROM pg_roles WHERE rolsuper) ORDER BY oid, name
