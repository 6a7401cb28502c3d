// The choice of `--no-backup`, for each dialog that deploys.
import { useState } from 'react';
import { useOperation } from '#dashboard/api/queries.ts';
import type { OperationName } from '#dashboard/api/types.ts';

/** The operations that take `noBackup`. The dialog of a rollback always offers it. */
const operations = new Set<OperationName>([
  'deployApp',
  'deployGenerated',
  'deployStack',
  'editStack',
  'pullStack',
  'setStackVariables',
]);

/**
 * Returns the state of the choice. It is offered if the backup before the stack's last update has not succeeded, or its
 * last backup has failed. Once chosen, it stays visible.
 */
export function useNoBackup(operation: OperationName, stack: string | undefined) {
  const [isChecked, setChecked] = useState(false);
  const enabled = operations.has(operation) && Boolean(stack);
  const { data: backups = [] } = useOperation('listStackBackups', { stack }, { enabled, watch: ['stack-backup'] });

  const beforeUpdate = backups.find(({ trigger }) => trigger === 'deployment');
  const lastEnded = backups.find(({ state }) => state !== 'running');
  const mayFail = [beforeUpdate, lastEnded].some((backup) => backup !== undefined && backup.state !== 'complete');
  return { isOffered: enabled && (mayFail || isChecked), isChosen: enabled && isChecked, setChecked };
}
