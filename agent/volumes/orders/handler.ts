// What the handler of a task gets and does. handlers.ts has the table of them.
import type { OrderApp } from '#plan/backups/dumps.ts';
import type { Grant, VolumeOrder } from '#model/core/generated.ts';
import type { OrderImage, OrderStatus } from '#model/volumes/orders.ts';
import type { PullProgress, Unit } from '#platform/ports.ts';
import type { Marks } from './marks.ts';
import type { BuildsService } from '#plan/network/addresses/service-addresses.ts';
import type { buildNetworkOf } from '#plan/network/firewall/build-network.ts';

/** What a handler reports. */
export type Progress = Omit<OrderStatus, 'state' | 'step'>;

/** One attempt at the current step of an order. */
export interface OrderRun {
  order: VolumeOrder;
  /**
   * Fires when the order changes or is deleted, and when the agent stops. The next step begins after the handler has
   * ended.
   */
  signal: AbortSignal;
  /** Replaces the progress. It may be called often: the agent writes it every two seconds. */
  report: (progress: Progress) => void;
}

export interface OrderHandler {
  /**
   * Does the step, and resolves with the result. It runs again after a crash at any point. An error fails the step,
   * unless it passes by itself (`api_unreachable`, `engine_unreachable`, `store_…`), or the step is `commit`, `abort`
   * or `mark`: then the agent retries.
   */
  run(run: OrderRun): Promise<Progress | undefined>;
  /**
   * Removes what is left of other orders than these. Called after the first read of the store, and after an order was
   * deleted.
   */
  sweep?(orderIds: ReadonlySet<string>): Promise<void>;
}

export type OrderHandlers = Partial<Record<VolumeOrder['task'], OrderHandler>>;

/** What the agent's loop gives to handlers. */
export interface OrderTools {
  marks: Marks;
  /** The order as the agent has last read it from a trusted store. */
  orderOf: (orderId: string) => VolumeOrder | undefined;
  /** The orders of a move or another owner, read in the same way. */
  ordersOf: (owner: string) => VolumeOrder[];
  grantOf: (service: string) => Grant | undefined;
  /** The instances that run with a copy, or may. Undefined until a pass has seen the current mark of the copy. */
  usersOf: (source: string) => string[] | undefined;
  /** The running container of an order's app. */
  unitOf: (app: OrderApp) => Unit | undefined;
  /** A bridge for builds, as the last pass has seen it. */
  buildNetwork: (service: BuildsService) => ReturnType<typeof buildNetworkOf>;
  /** Keeps that bridge for a build without an order, until the returned function is called. */
  holdBuildNetwork: (service: BuildsService) => () => void;
  /** Pulls an image that the order names, with the cluster's login, and checks it against the node's policy. */
  pullImage: (run: OrderRun, image: OrderImage, onProgress?: (progress: PullProgress) => void) => Promise<void>;
}

/** Checks whether an order that has not ended has marked a copy as `incoming` or `leaving`. */
export function isInTransit({ marks, orderOf }: Pick<OrderTools, 'marks' | 'orderOf'>, source: string): boolean {
  const mark = marks.get(source);
  return mark !== undefined && mark.state !== 'outdated' && orderOf(mark.order) !== undefined;
}
