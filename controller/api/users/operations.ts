// One route for each operation.
// Guarantees: an operation runs only for a user with its role, and refusals are audited. It continues to its end if
// the client disconnects; only waits, streams and queued computations end then. Progress is produced no faster than the
// client reads it.
import { Transform } from 'node:stream';
import type { FastifyInstance, FastifyReply, FastifyRequest, preParsingHookHandler } from 'fastify';
import { mediaTypes, nextCursorHeader, type OperationLine, operationPath, portsHeader } from '#api/user-protocol.ts';
import { isLarge } from '#loop/kills.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { CallerPorts } from '#ops/caller.ts';
import { whenAborted } from '#ops/core/agents.ts';
import * as operations from '#ops/index.ts';
import type { OperationName } from '#ops/types.ts';
import type { Written } from '#ops/store/written.ts';
import { type FailedOperation, refusedSubject } from '#plan/access/audit/refusals.ts';
import { accountOf } from '#plan/access/credentials.ts';
import { hasRole, type Principal } from '#plan/access/principal.ts';
import { whyForbidden } from '#plan/access/authorize.ts';
import { operationRules } from '#model/access/operation-rules.ts';
import type { Log } from '#platform/ports.ts';
import type { Callers } from './callers.ts';
import { contextFor, type ContextParts, giveWay, type UserContext } from './context.ts';
import { apiErrorOf } from '#controller/api/http/errors.ts';
import { runOnlyOnce } from './idempotency.ts';
import { checkInput } from './input.ts';
import { type PageQuery, readPage } from './pages.ts';
import { seeRoles } from './user-store.ts';
import { Questions } from './questions.ts';
import { ReadBudget } from './read-budget.ts';
import { ResponseStream } from './response-stream.ts';

export interface OperationsOptions extends ContextParts {
  callers: Callers;
  log: Log;
}

interface RouteOptions extends OperationsOptions {
  questions: Questions;
  reads: ReadBudget;
}

type Operation = (context: UserContext, input: never) => Promise<unknown> | AsyncGenerator<unknown, unknown>;

const byName: Record<OperationName, Operation> = operations;

/** Room for the bundle of a compose file. */
const maxBodyBytes = 8 * 1024 * 1024;

/** Adds a route for each operation. Each route checks the caller's role before it reads the body. */
export function addOperationRoutes(app: FastifyInstance, options: OperationsOptions): void {
  const { callers } = options;
  const routeOptions = { ...options, questions: new Questions(app, options), reads: new ReadBudget() };
  const preParsing = limitBodies(callers);
  for (const name of Object.keys(operations) as OperationName[]) {
    const authorize = async (request: FastifyRequest, reply: FastifyReply): Promise<void> => {
      await callers.admit(request, reply);
      const { principal } = callers.of(request);
      const refusal = whyForbidden(principal, { type: 'operation', rule: operationRules[name] });
      if (refusal === undefined) return;
      auditRefusal(options, principal, name, { code: 'api_denied' });
      throw new PhotonError('api_denied', refusal, { next: seeRoles });
    };
    const preHandler = operationRules[name].changes ? [callers.confirm] : [];
    app.post(
      operationPath(name),
      { onRequest: authorize, preParsing, preHandler, bodyLimit: maxBodyBytes },
      (request, reply) =>
        request.headers.accept?.includes(mediaTypes.lines)
          ? sendLines(name, request, reply, routeOptions)
          : sendResult(name, request, reply, routeOptions),
    );
  }
}

function auditRefusal(
  { owners, refusals }: ContextParts,
  principal: Principal,
  name: OperationName,
  failed: Omit<FailedOperation, 'rule'>,
): void {
  const subject = refusedSubject(principal, { ...failed, rule: operationRules[name] }, owners.facts);
  if (subject !== undefined) refusals.noteRequest({ actor: principal.name, subject, reason: name });
}

/** Bounds the input of all open requests of a user, which stays in memory. */
function limitBodies(callers: Callers): preParsingHookHandler {
  const bytesByAccount = new Map<string, number>();
  const addBytes = (name: string, bytes: number): number => {
    const sum = (bytesByAccount.get(name) ?? 0) + bytes;
    if (sum > 0) bytesByAccount.set(name, sum);
    else bytesByAccount.delete(name);
    return sum;
  };
  return (request, _reply, payload, done) => {
    const { holder, signal } = callers.of(request);
    const account = accountOf(holder);
    let bytes = 0;
    const counted = new Transform({
      transform(chunk: Buffer, _encoding, next) {
        if (signal.aborted) return next();
        bytes += chunk.length;
        if (addBytes(account, chunk.length) <= 4 * maxBodyBytes) return next(null, chunk);
        next(
          Object.assign(new Error('your open requests have too much input; wait until one has ended'), {
            statusCode: 429,
          }),
        );
      },
    });
    signal.addEventListener('abort', () => {
      addBytes(account, -bytes);
      counted.resume();
    });
    // After an error or a refusal, fastify no longer listens.
    counted.on('error', () => undefined);
    done(null, payload.on('error', (error) => counted.destroy(error)).pipe(counted));
  };
}

async function sendResult(
  name: OperationName,
  request: FastifyRequest,
  reply: FastifyReply,
  options: RouteOptions,
): Promise<void> {
  const result = await answer(name, request, reply, options, { onProgress: () => Promise.resolve() });
  await reply.type('application/json').send(JSON.stringify(result));
}

/** Runs an operation, and streams its progress and then its result or error as lines of JSON. */
async function sendLines(
  name: OperationName,
  request: FastifyRequest,
  reply: FastifyReply,
  options: RouteOptions,
): Promise<void> {
  const stream = new ResponseStream(reply, { type: mediaTypes.lines, keepAlive: '\n' }, options.clock);
  const send = async (line: OperationLine): Promise<void> => {
    if (!stream.write(`${JSON.stringify(line)}\n`)) await stream.drained();
  };
  const ports = options.questions.portsOf(request.headers[portsHeader], options.callers.of(request), send);
  try {
    await send({
      result: await answer(name, request, reply, options, { ports, onProgress: (progress) => send({ progress }) }),
    });
  } catch (thrown) {
    if (!stream.hasBegun) throw thrown;
    await send({ error: apiErrorOf(thrown, request, options.log) });
  } finally {
    stream.end();
  }
}

interface Progress {
  onProgress: (progress: unknown) => Promise<void>;
  ports?: CallerPorts<unknown>;
}

/** Runs an operation within the user's budget for reads, and returns its result; null if it has none. */
async function answer(
  name: OperationName,
  request: FastifyRequest,
  reply: FastifyReply,
  options: RouteOptions,
  { onProgress, ports }: Progress,
): Promise<unknown> {
  const caller = options.callers.of(request);
  const context = { ...contextFor(options, caller), ...ports };
  // An operator controls the machines anyway.
  if (hasRole(caller.principal, 'operator'))
    return runOperation(name, request, reply, options, { context, onProgress });

  const { release, store } = options.reads.meter(accountOf(caller.holder), context.store);
  try {
    return await runOperation(name, request, reply, options, { context: { ...context, store }, onProgress });
  } finally {
    // The response stays in memory until the client has read it.
    void whenAborted(caller.signal).then(release);
  }
}

/**
 * Validates the input of an operation, runs it, and returns its result, or one page of it if the query asks. Refusals
 * are audited. With an idempotency key, a change runs only once.
 */
async function runOperation(
  name: OperationName,
  request: FastifyRequest,
  reply: FastifyReply,
  options: OperationsOptions,
  { context, onProgress }: Pick<Progress, 'onProgress'> & { context: UserContext },
): Promise<unknown> {
  const { changes, isSecret } = operationRules[name];
  const caller = options.callers.of(request);
  const input = request.body === undefined ? {} : request.body;
  checkInput(name, input);
  const runToEnd = async (within: UserContext): Promise<unknown> => {
    const running = byName[name](within, input as never);
    if (running instanceof Promise) return (await running) ?? null;
    for (let next = await running.next(); ; next = await running.next()) {
      if (next.done) return next.value ?? null;
      await onProgress(next.value);
      await giveWay();
    }
  };
  // If a user's large input has repeatedly killed the controller, further ones are refused ("frozen"). This counts by
  // user, not by input, of which a user has any number of versions.
  const runUnlessFrozen = (within: UserContext): Promise<unknown> =>
    options.kills && isLarge(input)
      ? options.kills.unlessFrozen(`request ${accountOf(caller.holder)}`, 'large input of this user', () =>
          runToEnd(within),
        )
      : runToEnd(within);
  const run = async (within: UserContext): Promise<unknown> => {
    const result = await runUnlessFrozen(within).catch((thrown: unknown) => {
      const { code, where } = asPhotonError(thrown);
      // A refused secret has its own record.
      if (!where?.startsWith('secret/')) auditRefusal(options, caller.principal, name, { code, input });
      throw thrown;
    });
    // An operation that writes several records returns the error of each.
    if (
      changes &&
      Array.isArray(result) &&
      result.some((written: Partial<Written>) => written.error?.code === 'store_denied')
    )
      auditRefusal(options, caller.principal, name, { code: 'store_denied', input });
    return result;
  };
  const query = request.query as PageQuery;
  if (query.limit !== undefined || query.cursor !== undefined) {
    if (changes)
      throw new PhotonError('invalid_argument', 'an operation that changes something has no pages', { where: 'limit' });
    const { items, nextCursor } = await readPage(context, query, run);
    if (nextCursor !== undefined) reply.header(nextCursorHeader, nextCursor);
    return items;
  }
  const key = request.headers['idempotency-key'];
  if (key === undefined || !changes) return run(context);
  const { holder } = caller;
  return runOnlyOnce(
    options.store,
    options.clusterId,
    { key, account: accountOf(holder), roles: holder.roles, operation: name, input, isSecret: isSecret === true },
    () => run(context),
  );
}
