// The order that builds the image of `run.build`. The result becomes a pushed image of this node.
// Guarantees: one build at a time, on a bridge that has its firewall rules. After a failure the order reports why, and tries again until
// the controller deletes it.
import { bytesText } from '#model/core/bytes.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { imagesOfOrder } from '#model/volumes/orders.ts';
import { lastOutputLine } from '#plan/apps/health/last-output.ts';
import { imageBackoff, pauseMs } from '#plan/core/backoff.ts';
import { policyRefusal } from '#plan/grants/node-policy.ts';
import { buildLimits, buildSpecOf } from '#plan/images/build-container.ts';
import type { Clock } from '#platform/ports.ts';
import type { AgentConfig } from '#agent/config/config.ts';
import type { OneShots } from '#agent/core/driver.ts';
import { refused } from '#agent/core/policy.ts';
import type { OrderHandler, OrderRun, OrderTools } from '#agent/volumes/orders/handler.ts';
import type { PushedImages } from './pushed-images.ts';
import type { SavedImages } from './saved-images.ts';
import { pushProblem } from '#plan/images/pushes.ts';

export interface BuildParts {
  clock: Clock;
  config: AgentConfig;
  oneShots: Pick<OneShots, 'build'>;
  pushed: Pick<PushedImages, 'adopt' | 'ids'>;
  saved: Pick<SavedImages, 'open'>;
}

const pollMs = 200;
/** Until a build counts as failed: a mirror may fail once. */
const attempts = 2;
const keptCharacters = 4096;
const longestLine = 200;
/** As by SIGKILL. */
const killedCode = 137;

export class Builds implements OrderHandler {
  readonly #parts: BuildParts & Pick<OrderTools, 'buildNetwork' | 'pullImage'>;
  readonly #waiting = new Set<OrderRun>();
  /** The number of the last build of each stack. */
  readonly #turns = new Map<string | undefined, number>();
  /** The number of the last build. */
  #turn = 0;
  #isBusy = false;

  constructor(parts: BuildParts & Pick<OrderTools, 'buildNetwork' | 'pullImage'>) {
    this.#parts = parts;
  }

  async run(run: OrderRun): Promise<{ image: string }> {
    const { clock } = this.#parts;
    for (let failures = 0; ; failures++) {
      await clock.sleep(pauseMs(imageBackoff, failures, 1), run.signal);
      // A failure stays in the report until an attempt has succeeded, so that its alert does not end with each one.
      const show = failures >= attempts ? () => undefined : (output: string) => run.report({ output });
      await this.#takeTurn(run, show);
      const late = new AbortController();
      const timer = clock.after(buildLimits.minutes * 60_000, () => late.abort());
      try {
        return { image: await this.#build({ ...run, signal: AbortSignal.any([run.signal, late.signal]) }, show) };
      } catch (thrown) {
        run.signal.throwIfAborted();
        const problem = late.signal.aborted ? `timed out after ${buildLimits.minutes} minutes` : asPhotonError(thrown).explain();
        const attempt = failures + 1;
        run.report(attempt >= attempts ? { problem, attempt } : { output: 'the first attempt has failed; it tries again' });
      } finally {
        timer.cancel();
        this.#isBusy = false;
      }
    }
  }

  /** Waits until no build runs. The stack that has not built for the longest time is next, so that many builds of one delay others once. */
  async #takeTurn(run: OrderRun, show: (line: string) => void): Promise<void> {
    const lastTurn = ({ order }: OrderRun): number => this.#turns.get(order.app?.stack) ?? 0;
    const isNext = (): boolean => [...this.#waiting].sort((a, b) => lastTurn(a) - lastTurn(b))[0] === run;
    this.#waiting.add(run);
    try {
      // Each turn changes the report, because the controller counts a build as failed if its report stays the same.
      let shown = 0;
      while (this.#isBusy || !isNext()) {
        if (this.#isBusy && shown !== this.#turn) {
          shown = this.#turn;
          show(`waits for build ${shown} of this node`);
        }
        await this.#parts.clock.sleep(pollMs, run.signal);
      }
    } finally {
      this.#waiting.delete(run);
    }
    this.#isBusy = true;
    this.#turns.set(run.order.app?.stack, ++this.#turn);
  }

  /** Returns the id of the image. */
  async #build(run: OrderRun, show: (line: string) => void): Promise<string> {
    const { config, oneShots, pullImage, pushed, saved } = this.#parts;
    const { order, signal } = run;
    if (!order.app) throw new PhotonError('invalid_record', `the order ${order.order_id} names no app`);
    const refusal = policyRefusal(config.policy, order.app);
    if (refusal) throw refused(refusal);
    const full = pushProblem({ sizes: [], arriving: [], present: pushed.ids()?.length ?? 0, disk: undefined });
    if (full) throw full;
    show(`gets ${order.app.run.image}`);
    for (const image of imagesOfOrder(order)) await pullImage(run, image);
    const place = { clusterId: config.cluster.cluster_id, nodeId: order.node_id, network: await this.#network(signal) };
    let [printed, id] = ['', ''];
    show('runs the script');
    const output = async (bytes: Buffer): Promise<void> => {
      printed = (printed + bytes.toString()).slice(-keptCharacters);
      const line = lastOutputLine(
        printed
          .trimEnd()
          .split(/[\r\n]/)
          .at(-1) ?? '',
      );
      if (line !== '') show(line.slice(0, longestLine).toWellFormed());
    };
    const { code, errors } = await oneShots.build(buildSpecOf(order.app, place), { output }, signal, async (name) => {
      show('saves the image');
      // The engine's own id may be that of a manifest, against which no other node can check the content.
      id = await saved.open(name, signal, (content) => content.id);
      await pushed.adopt(id, name, order.app?.stack);
    });
    if (code === 0) return id;
    const limit = code === killedCode ? `, as at its limit of ${bytesText(buildLimits.memoryBytes)} of memory` : '';
    throw new PhotonError(
      'process_failed',
      `the script exited with ${code}${limit}: ${lastOutputLine(printed + errors) || 'it printed nothing'}`,
    );
  }

  async #network(signal: AbortSignal): Promise<string> {
    for (;;) {
      const found = this.#parts.buildNetwork();
      if (found && 'name' in found) return found.name;
      if (found) throw new PhotonError('engine_failed', found.problem);
      await this.#parts.clock.sleep(pollMs, signal);
    }
  }
}
