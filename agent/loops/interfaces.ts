// What the agent's loop is built from.
import type { EventRecorder } from '#store/events.ts';
import type { Enforcement } from '#agent/api/enforcement.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { Part } from '#agent/core/part.ts';
import type { RecorderOptions } from '#agent/explain/usage/recorder.ts';
import type { Deadlines } from '#agent/processes/deadlines.ts';
import type { PushedImages } from '#agent/images/pushed-images.ts';
import type { OrderHandlers, OrderTools } from '#agent/volumes/orders/handler.ts';
import type { ImageTransfers } from '#agent/images/transfers.ts';

/** The interfaces to the outside, and the parts that the agent's API shares with the loop. */
export interface LoopInterfaces extends AgentInterfaces {
  /** Lets the agent's API report what this node enforces. */
  useEnforcement?: (part: Enforcement) => void;
  /** The handlers of orders; without them, each order fails. */
  openHandlers?: (tools: OrderTools) => OrderHandlers;
  /** Absent without a controller, which writes each push to the audit log. */
  pushed?: Pick<PushedImages, 'ids' | 'part'>;
  /** Creates the part that records the history. Absent without the API, through which users read it. */
  recordHistory?: (options: Pick<RecorderOptions, 'onRequests' | 'sidecars'>) => Part;
  /** Creates the part that kills hung proxies. Absent if the agent's processes are not real ones. */
  watchHangs?: (events: EventRecorder) => Part;
  /** For fences. Absent unless the agent runs as the unit of an installation. */
  fenceDeadlines?: Pick<Deadlines, 'arm' | 'disarm' | 'list'> | undefined;
  transfers?: Pick<ImageTransfers, 'fetch'> | undefined;
}
