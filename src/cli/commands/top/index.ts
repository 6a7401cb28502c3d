// top [services|nodes|instances]: prints the current usage, as the agents of all nodes report it.
// Guarantees: a node that does not answer is named, and delays the others by a few seconds at most.
import { asPhotonError, exitCodes } from '#model/errors.ts';
import type { NodeLoad } from '#plan/usage/usage.ts';
import { rowsOf, type Subject } from '#plan/usage/rows.ts';
import { Agents } from '#cli/agents.ts';
import type { Context, Terminal } from '#cli/context.ts';
import { checkExists, idsOfFound, listKind } from '#ops/records/read.ts';
import { renderData } from '#cli/output/result.ts';
import { paint, visible } from '#cli/output/table.ts';
import { tableOf } from './table.ts';

const everyMs = 2000;
/** Time limit of an answer. An agent needs two seconds if it has no recent measurement. */
const answerMs = 6000;
/** With --watch, an answer that comes later is in the next table. */
const frameMs = 3000;

export async function top(context: Context, subject: Subject, isWatched: boolean): Promise<number> {
  await checkExists(context);
  const { clock, output, signal, terminal } = context;
  const agents = await Agents.open(context);
  const nodes = new NodeLoads(context, agents);
  const isDrawn = isWatched && terminal.interactive;
  const widths: number[] = [];
  try {
    for (;;) {
      const { loads, problems } = await nodes.read(isWatched ? frameMs : answerMs);
      if (signal.aborted) return isWatched ? exitCodes.done : exitCodes.interrupted;
      const rows = rowsOf(subject, loads);
      const notes = problems.map((text) => `${paint(visible(text), 'warn', terminal.colour)}\n`).join('');
      const text = output === 'json' || output === 'yaml' ? renderData(output, rows) : tableOf(subject, rows, terminal.colour, widths);
      if (isDrawn) draw(terminal, notes + text);
      else {
        terminal.out(text);
        terminal.err(notes);
      }
      if (!isWatched) return problems.length > 0 ? exitCodes.failed : exitCodes.done;
      await clock.sleep(everyMs, signal).catch(() => undefined);
    }
  } finally {
    await agents.close();
  }
}

/** Replaces the content of the terminal. Lines that are too long are cut. */
function draw({ out, rows }: Terminal, text: string): void {
  const lines = text
    .trimEnd()
    .split('\n')
    .slice(0, rows - 1);
  out(`\u001b[H\u001b[?7l${lines.map((line) => `${line}\u001b[K\n`).join('')}\u001b[J\u001b[?7h`);
}

class NodeLoads {
  readonly #context: Context;
  readonly #agents: Agents;
  #nodes: readonly string[] = [];
  /** The last answer of each node, or why there is none. */
  readonly #answers = new Map<string, NodeLoad | string>();
  readonly #open = new Map<string, Promise<void>>();

  constructor(context: Context, agents: Agents) {
    this.#context = context;
    this.#agents = agents;
  }

  /** Asks all nodes at the same time. */
  async read(patienceMs: number): Promise<{ loads: { nodeId: string; load: NodeLoad }[]; problems: string[] }> {
    const { clock, signal } = this.#context;
    this.#nodes = await listKind(this.#context, 'node').then(
      (found) => found.map((one) => idsOfFound(one)[0] ?? ''),
      (thrown: unknown) => {
        // While the store does not answer, the known nodes still do.
        if (this.#nodes.length > 0) return this.#nodes;
        throw thrown;
      },
    );
    for (const id of this.#nodes) if (!this.#open.has(id)) this.#open.set(id, this.#ask(id));
    const answered = new AbortController();
    const late = clock.sleep(patienceMs, AbortSignal.any([signal, answered.signal])).catch(() => undefined);
    await Promise.race([late, Promise.all(this.#open.values())]);
    answered.abort();
    const answers = this.#nodes.map((nodeId) => ({ nodeId, load: this.#answers.get(nodeId) ?? silenceOf(nodeId) }));
    return {
      loads: answers.flatMap(({ nodeId, load }) => (typeof load === 'string' ? [] : [{ nodeId, load }])),
      problems: answers.flatMap(({ load }) => (typeof load === 'string' ? [load] : [])),
    };
  }

  async #ask(nodeId: string): Promise<void> {
    const signal = AbortSignal.any([this.#context.signal, AbortSignal.timeout(answerMs)]);
    const answer = await this.#agents.usage(nodeId, signal).catch((thrown: unknown) => {
      const { code, message } = asPhotonError(thrown);
      return code === 'api_unreachable' ? silenceOf(nodeId) : `${nodeId}: ${message}`;
    });
    this.#answers.set(nodeId, answer);
    this.#open.delete(nodeId);
  }
}

function silenceOf(nodeId: string): string {
  return `${nodeId} does not answer; for the reason: photoncloud-ctl why node/${nodeId}`;
}
