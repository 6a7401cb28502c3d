// Past events and problems for an operator that is connected to the store itself: only the controllers have them.
import { openIdentity, type UserIdentityOptions, withController } from '#api/user-identity.ts';
import { type EventSelection, listEvents, needsController } from '#ops/explain/events.ts';
import type { DirectContext } from '#cli/core/context.ts';
import type { Operations } from '#cli/core/operations.ts';
import { ApiClient } from './client.ts';
import { Connection } from './connection.ts';

/** Returns the operations that ask a controller, with the operator's certificate. */
export function pastOperations(
  context: Omit<DirectContext, 'ops'>,
  userAt: () => UserIdentityOptions,
  timeoutMs: number,
): Partial<Operations> {
  const ask = async <R>(call: (ops: Operations) => Promise<R>): Promise<R> => {
    const own = await openIdentity(userAt());
    try {
      return await withController(context, (url, root) => {
        const connection = new Connection({ urls: [url], ca_pem: root }, timeoutMs, own);
        return call(new ApiClient(connection, context).ops).finally(() => connection.close());
      });
    } finally {
      await own.close();
    }
  };
  return {
    listEvents: (input: EventSelection) =>
      needsController(input) ? ask((ops) => ops.listEvents(input)) : listEvents(context, input),
    listPastProblems: (input) => ask((ops) => ops.listPastProblems(input)),
  };
}
