-- Identifies the accounts that can put a view into a database. Those with global privileges can do so in each.
(SELECT sha2(coalesce(group_concat(DISTINCT author ORDER BY author), ''), 256) FROM (
    SELECT db, concat(hex(user), '@', hex(host)) author FROM mysql.db WHERE 'Y' IN (create_priv, create_view_priv)
    UNION ALL SELECT db, concat(hex(user), '@', hex(host), ' of a table') FROM mysql.tables_priv WHERE table_priv LIKE '%Create%'
  ) grants WHERE BINARY schema_name LIKE BINARY db)
