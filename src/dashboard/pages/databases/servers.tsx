// How several pages show database servers.
import type { ResultOf } from '#dashboard/api/types.ts';
import { Status, type Tone, wordsOf } from '#dashboard/ui/text.tsx';

export type Server = ResultOf<'listDatabases'>[number];

export const consumersOf = ({ databases, unmanaged }: Server): string[] =>
  unmanaged?.consumers ?? [...new Set(databases.flatMap(({ services }) => services))];

const tones: Partial<Record<Server['state'], Tone>> = { ready: 'good', stopped: 'idle', upgrading: 'busy' };

export function ServerStatus({ state }: Server) {
  return <Status tone={tones[state] ?? 'warn'}>{wordsOf(state)}</Status>;
}
