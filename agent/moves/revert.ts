// The task `revert`: makes outdated copies current again, if an operator chooses them.
// Guarantees: changes no file. `prepare` is done only if each copy is outdated and they are not all empty. Only
// `commit` removes marks.
import { commandLine } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Copies } from '#agent/volumes/orders/copies.ts';
import type { OrderHandler } from '#agent/volumes/orders/handler.ts';
import type { Marks } from '#agent/volumes/orders/marks.ts';

/**
 * Returns the handler that makes outdated copies current again: `prepare` checks them, `commit` removes their marks.
 */
export function revertHandler(copies: Copies, marks: Marks): OrderHandler {
  return {
    run: async ({ order: { step, volumes } }) => {
      const sources = volumes.map(({ source }) => source);
      const isOutdated = (source: string): boolean => marks.get(source)?.state === 'outdated';
      if (step === 'commit') for (const source of sources.filter(isOutdated)) await marks.remove(source);
      if (step !== 'prepare') return undefined;
      const hasData = (await Promise.all(volumes.map((volume) => copies.hasData(volume)))).includes(true);
      const missing = sources.filter((source) => !hasData || !isOutdated(source));
      if (missing.length === 0) return undefined;
      throw new PhotonError('not_found', `it has no outdated copy of ${missing.join(', ')}`, {
        next: `List the copies: ${commandLine('listVolumes')}`,
      });
    },
  };
}
