// The order that builds the image of `run.build`. The result becomes a pushed image of this node.
// Guarantees: after a failure the order reports why, and tries again until the controller deletes it.
import { bytesText } from '#model/core/bytes.ts';
import { PhotonError } from '#model/core/errors.ts';
import { imagesOfOrder } from '#model/volumes/orders.ts';
import { lastOutputLine } from '#plan/apps/health/last-output.ts';
import { policyRefusal } from '#plan/grants/node-policy.ts';
import { buildLimits, buildSpecOf } from '#plan/images/build-container.ts';
import type { Clock } from '#platform/ports.ts';
import type { AgentConfig } from '#agent/config/config.ts';
import type { OneShots } from '#agent/core/driver.ts';
import { refused } from '#agent/core/policy.ts';
import type { OrderHandler, OrderRun, OrderTools } from '#agent/volumes/orders/handler.ts';
import { untilSuccess } from './attempts.ts';
import type { BuildQueue } from './build-queue.ts';
import type { PushedImages } from './pushed-images.ts';
import type { SavedImages } from './saved-images.ts';
import { pushProblem } from '#plan/images/pushes.ts';
import { buildsServiceOf } from '#plan/network/firewall/build-network.ts';

export interface BuildParts {
  clock: Clock;
  config: AgentConfig;
  oneShots: Pick<OneShots, 'build'>;
  pushed: Pick<PushedImages, 'adopt' | 'ids'>;
  saved: Pick<SavedImages, 'open'>;
  queue: BuildQueue;
}

const keptCharacters = 4096;
const maxLineLength = 200;
/** As by SIGKILL. */
const killedCode = 137;

export class Builds implements OrderHandler {
  readonly #parts: BuildParts & Pick<OrderTools, 'buildNetwork' | 'pullImage'>;

  constructor(parts: BuildParts & Pick<OrderTools, 'buildNetwork' | 'pullImage'>) {
    this.#parts = parts;
  }

  run(run: OrderRun): Promise<{ image: string }> {
    const { buildNetwork, clock, queue } = this.#parts;
    return untilSuccess(clock, run, async (report) => {
      const show = (output: string): void => report({ output });
      const { app } = run.order;
      const turn = { stack: app?.stack, service: buildsServiceOf(app?.run), signal: run.signal, show, buildNetwork };
      return { image: await queue.run(turn, (network, signal) => this.#build({ ...run, signal }, network, show)) };
    });
  }

  /**
   * Runs the script of `run.build` in a container of the base image, keeps the result as a pushed image, and returns
   * its id. `show` gets each step and the last line of output.
   */
  async #build(run: OrderRun, network: string, show: (line: string) => void): Promise<string> {
    const { config, oneShots, pullImage, pushed, saved } = this.#parts;
    const { order, signal } = run;
    if (!order.app) throw new PhotonError('invalid_record', `the order ${order.order_id} names no app`);
    const refusal = policyRefusal(config.policy, order.app);
    if (refusal) throw refused(refusal);
    const capacityProblem = pushProblem({
      sizes: [],
      arriving: [],
      present: pushed.ids()?.length ?? 0,
      disk: undefined,
    });
    if (capacityProblem) throw capacityProblem;
    show(`gets ${order.app.run.image}`);
    for (const image of imagesOfOrder(order)) await pullImage(run, image);
    const place = { clusterId: config.cluster.cluster_id, nodeId: order.node_id, network };
    let printed = '';
    let id = '';
    show('runs the script');
    const output = async (bytes: Buffer): Promise<void> => {
      printed = (printed + bytes.toString()).slice(-keptCharacters);
      const line = lastOutputLine(
        printed
          .trimEnd()
          .split(/[\r\n]/)
          .at(-1) ?? '',
      );
      if (line !== '') show(line.slice(0, maxLineLength).toWellFormed());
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
}
