// Finds the apps whose database a restore of its server has left out. Pure.
// Guarantees: the condition of an app names no database of another app.
import type { Service } from '#model/core/generated.ts';
import { requestedDatabasesOf, sqlNameOf } from '#model/databases/requests.ts';
import { explain } from '#model/explain/reasons.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { ReportedCondition } from '#plan/core/cluster/status.ts';
import { backupOf } from '#plan/moves/restore-request.ts';

/** Returns a condition for each database of an app that a restore of its server has left out. */
export function missingDatabaseConditions(tables: ClusterTables, app: Service): ReportedCondition[] {
  return requestedDatabasesOf(app).flatMap((request) => {
    const { server } = request;
    const database = sqlNameOf(request);
    const isMissing = backupOf(tables, { service: server, slot: 0 })?.missing?.databases.includes(database);
    return isMissing ? { type: 'database_missing', ...explain('database_missing', { database, server }) } : [];
  });
}
