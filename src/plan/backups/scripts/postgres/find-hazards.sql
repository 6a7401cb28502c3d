-- Lists the kinds of apps' code that a definition could run. It reads the catalog, because such code can create more
-- during the load.
WITH apps AS (SELECT oid FROM pg_roles WHERE NOT rolsuper)
SELECT 'domain' FROM pg_type WHERE typtype = 'd' AND typowner IN (TABLE apps)
UNION SELECT 'function' FROM pg_proc p JOIN pg_language l ON l.oid = prolang
  WHERE proowner IN (TABLE apps) AND lanpltrusted AND (provolatile = 'i' OR p.oid IN (SELECT castfunc FROM pg_cast))
UNION SELECT 'key' FROM pg_partitioned_table JOIN pg_class c ON c.oid = partrelid WHERE partexprs IS NOT NULL AND relowner IN (TABLE apps)
