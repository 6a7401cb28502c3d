// The operations, terminals and tunnels of a command, through the controllers' API.
// Guarantees: a change that is sent to a second controller is not made twice. Waits and streams continue at another
// controller.
import type { WebSocket } from 'ws';
import { type AgentRequest, openChannel, readItems } from '#api/agent-client.ts';
import { relayPath } from '#api/agent-protocol.ts';
import { debugPath } from '#api/debug-protocol.ts';
import { answerPath, type OperationLine, operationPath, portsHeader, type Question } from '#api/user-protocol.ts';
import { tunnelPath } from '#api/tunnel-protocol.ts';
import { isUnknownOperation, unknownOperation } from '#api/unknown-operation.ts';
import { follow } from '#ops/core/stream.ts';
import type { Channels } from '#ops/core/agents.ts';
import type { OperationName } from '#ops/types.ts';
import { operationRules } from '#model/access/operation-rules.ts';
import type { Context } from '#cli/core/context.ts';
import type { Operations, Ports } from '#cli/core/operations.ts';
import { Answers } from './answers.ts';
import { type Connection, fromApiError, isUnanswered, NoAnswer, type Server } from './connection.ts';
import { once, type Resumption, resumptions } from './resume.ts';

interface ClientOptions extends Pick<Context, 'clock' | 'random' | 'signal' | 'terminal'> {
  /** Resolves when the connection has tried which controller reaches the store. */
  probed?: Promise<unknown>;
}
type AnyResumption = Resumption<object, unknown, unknown>;

interface Call {
  name: OperationName;
  input: object;
  ports: Ports;
  signal: AbortSignal;
}

const retryMs = 1000;

export class ApiClient {
  readonly ops: Operations;
  readonly channels: Channels<WebSocket>;
  readonly #connection: Connection;
  readonly #options: ClientOptions;

  constructor(connection: Connection, options: ClientOptions) {
    this.#connection = connection;
    this.#options = options;
    const rows = resumptions as unknown as Partial<Record<string, (input: object, outside: object) => AnyResumption>>;
    const operation =
      (name: OperationName) =>
      (input: object = {}, { signal = options.signal, ...ports }: Ports = {}) => {
        const resumption = rows[name]?.(input, { clock: options.clock, ops: this.ops });
        const running = this.#run({ name, input, ports, signal }, resumption ?? once());
        return operationRules[name].hasProgress ? running : follow(running, () => undefined);
      };
    const names = Object.keys(operationRules) as OperationName[];
    this.ops = Object.fromEntries(names.map((name) => [name, operation(name)])) as unknown as Operations;
    this.channels = {
      checkTunnel: (node, request, signal) =>
        this.#relay(node, tunnelPath(request), signal, async (asked) => {
          for await (const _ of readItems(asked)) return;
        }),
      openTunnel: (node, request, signal) => this.#relay(node, tunnelPath(request), signal, openChannel),
      openDebug: ({ instance_id: id, node_id: node, service }, signal) =>
        this.#relay(node, debugPath(service, id), signal, openChannel),
      close: () => Promise.resolve(),
    };
  }

  /** Runs a request for a node's agent through the first controller that responds, which passes it on. */
  #relay<R>(nodeId: string, path: string, signal: AbortSignal, ask: (request: AgentRequest) => Promise<R>): Promise<R> {
    const { headers, own } = this.#connection;
    return this.#connection.withServer(signal, ({ ca, url }) => {
      const { host, hostname, port } = new URL(url);
      const address = { host: hostname.replace(/^\[|\]$/g, ''), port: Number(port || 443) };
      const server = { name: 'the controller', ...address, certificates: { rootPem: ca } };
      return ask({ server, own, headers: { ...headers, host }, path: relayPath(nodeId, path), signal });
    });
  }

  /**
   * Runs an operation at a controller, yields its progress events, and returns its result. If no controller responds
   * and `resumption.again` exists, retries each second: that gives the missed events and the new input, or the result.
   * `resumption.pass` may change or drop each event.
   */
  async *#run(call: Call, resumption: AnyResumption): AsyncGenerator<unknown, unknown> {
    const { clock, terminal } = this.#options;
    const { signal } = call;
    const state = { hasBegun: false, isLost: false };
    const pass = (event: unknown): unknown => {
      if (state.isLost) terminal.err('a controller responds again\n');
      Object.assign(state, { hasBegun: true, isLost: false });
      return resumption.pass ? resumption.pass(event) : event;
    };
    for (let isFirst = true; ; isFirst = false) {
      try {
        const resumed = isFirst ? undefined : await resumption.again?.();
        if (resumed && 'result' in resumed) return resumed.result;
        for (const event of resumed?.missed ?? []) yield resumption.pass?.(event);
        return yield* this.#atAnyController({ ...call, input: resumed?.input ?? resumption.input ?? call.input }, pass);
      } catch (thrown) {
        if (signal.aborted) return resumption.interrupted();
        if (!resumption.again || !isUnanswered(thrown) || (!state.hasBegun && !(thrown instanceof NoAnswer)))
          throw thrown;
        if (!state.isLost) terminal.err(`${thrown.describe()}; waiting for a controller\n`);
        state.isLost = true;
        await clock.sleep(retryMs, signal).catch(() => undefined);
      }
    }
  }

  /**
   * Sends an operation to each controller in order, with one idempotency key, and yields its events through `pass`.
   * Tries the next one only if this one lacks the operation, or has not responded and sent no event. If all fail,
   * throws the first error.
   */
  async *#atAnyController(call: Call, pass: (event: unknown) => unknown): AsyncGenerator<unknown, unknown> {
    const idempotencyKey = this.#options.random.hex(16);
    const path = operationPath(call.name);
    // A change that fails at a controller without the store is not sent to another.
    if (operationRules[call.name].changes) await this.#options.probed;
    let firstError: unknown;
    for (const server of this.#connection.servers) {
      const request = this.#request(server, call, idempotencyKey);
      let hasEvents = false;
      try {
        for (let next = await request.next(); ; next = await request.next()) {
          if (next.done) return next.value;
          hasEvents = true;
          const event = pass(next.value);
          if (event !== undefined) yield event;
        }
      } catch (thrown) {
        // During an upgrade, another controller may have the operation.
        if (isUnknownOperation(thrown, path)) {
          firstError ??= unknownOperation(path);
          continue;
        }

        // After an error of the store, a change may have been written.
        const mayRepeat = operationRules[call.name].changes ? thrown instanceof NoAnswer : isUnanswered(thrown);
        if (call.signal.aborted || hasEvents || !mayRepeat) throw thrown;
        firstError ??= thrown;
      } finally {
        await request.return(undefined);
      }
    }
    throw firstError;
  }

  /** Sends an operation to one controller, answers its questions, yields its progress, and returns its result. */
  async *#request(
    server: Server,
    { input, name, ports, ...call }: Call,
    idempotencyKey: string,
  ): AsyncGenerator<unknown, unknown> {
    const connection = this.#connection;
    const answerFailure = new AbortController();
    const signal = AbortSignal.any([call.signal, answerFailure.signal]);
    const answers = new Answers({ name, input, ports }, this.channels);
    const answer = async (id: string, question: Question): Promise<void> => {
      const body = await answers.answer(question, signal);
      // A controller takes only one answer for each question, so the request is safe to repeat.
      await connection.json(server, { path: answerPath(id), body, headers: { 'idempotency-key': id }, signal });
    };
    const headers = { 'idempotency-key': idempotencyKey, [portsHeader]: Object.keys(ports).join() };
    let finalLine: OperationLine | undefined;
    try {
      // To the end of the response, so that its connection serves the next request.
      for await (const line of connection.lines<OperationLine>(server, {
        path: operationPath(name),
        body: input,
        headers,
        signal,
      })) {
        if ('progress' in line) yield line.progress;
        else if ('question' in line)
          answer(line.id, line.question).catch((thrown: unknown) => answerFailure.abort(thrown));
        else finalLine = line;
      }
    } catch (thrown) {
      throw answerFailure.signal.aborted ? answerFailure.signal.reason : thrown;
    } finally {
      await answers.close();
    }
    if (finalLine && 'result' in finalLine) return finalLine.result ?? undefined;
    throw finalLine && 'error' in finalLine
      ? fromApiError(finalLine.error)
      : new NoAnswer(server.url, new Error('the response has ended early'));
  }
}
