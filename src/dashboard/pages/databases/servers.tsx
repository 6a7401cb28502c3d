// How several pages read and show database servers.
import { useOperation } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Status, type Tone, wordsOf } from '#dashboard/ui/text.tsx';

export type Server = ResultOf<'listDatabases'>[number];

export function useServers(enabled = true) {
  const watch = ['service', 'service-status', 'database-change', 'archive', 'backup-target', 'liveness'] as const;
  return useOperation('listDatabases', {}, { watch, enabled });
}

export const consumersOf = ({ databases }: Server): string[] => [...new Set(databases.flatMap(({ services }) => services))];

const tones: Partial<Record<Server['state'], Tone>> = { ready: 'good', stopped: 'idle', upgrading: 'busy' };

export function ServerStatus({ state }: Server) {
  return <Status tone={tones[state] ?? 'warn'}>{wordsOf(state)}</Status>;
}
