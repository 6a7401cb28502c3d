// The task `clone`: copies a marked copy into a new volume, which a service may mount.
// Guarantees: the marked copy does not change. No app starts on the new volume before it is complete, and no existing
// files are replaced.
import { PhotonError } from '#model/core/errors.ts';
import { runProgram } from '#platform/system/exec.ts';
import { requireSpace } from '#agent/backups/scratch.ts';
import type { Copies } from '#agent/volumes/orders/copies.ts';
import type { OrderHandler } from '#agent/volumes/orders/handler.ts';
import type { Marks } from '#agent/volumes/orders/marks.ts';
import { measure } from './send.ts';

/**
 * Returns the handler of orders that copy an outdated or diverged volume (`from`) into a new one. `prepare` copies it
 * and marks the new volume as incoming, and `commit` removes that mark. Any step but `commit` first deletes what an
 * earlier attempt has left.
 */
export function cloneHandler(copies: Copies, marks: Marks): OrderHandler {
  return {
    run: async ({ order: { order_id: order, step, volumes }, signal }) => {
      for (const volume of volumes) {
        const { from = '', service, source } = volume;
        const mark = { source, state: 'incoming', order } as const;
        const original = { source: from, service };
        if (marks.has(mark)) await (step === 'commit' ? marks.remove(source) : copies.remove(source));
        if (step !== 'prepare') continue;
        if (marks.get(from)?.state !== 'outdated' || !(await copies.hasData(original)))
          throw new PhotonError('not_found', `it has no diverged or outdated copy of ${from} with files`);
        await copies.checkOwn(volume);
        if (marks.get(source) || (await copies.hasData(volume)))
          throw new PhotonError('conflict', `the volume ${source} exists`);
        await marks.set(mark);
        await copies.create(volume);
        const isCopied = await copies.withDirectory(volume, (to) =>
          copies.withDirectory(original, async ({ held }) => {
            await requireSpace([to.real], await measure(copies, [original], signal), `the copy of ${from}`);
            await runProgram('cp', ['--archive', '--reflink=auto', `${held}/.`, `${to.held}/.`], { signal });
            await runProgram('sync', ['--file-system', to.held], { signal });
            return true;
          }),
        );
        if (!isCopied) throw new PhotonError('not_found', `another program has deleted ${from} or ${source}`);
      }
      return undefined;
    },
  };
}
