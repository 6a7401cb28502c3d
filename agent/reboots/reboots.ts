// Reboots the machine when the node's record orders it.
// Guarantees: an order names one boot, so it never reboots a later one. It counts only while the store is trusted.
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { explain } from '#model/explain/reasons.ts';
import { appliedRevision } from '#plan/ingress/node/caddy.ts';
import { forbidsReboot, orderFor } from '#plan/reboots/record.ts';
import type { ConditionView } from '#plan/core/conditions.ts';
import { systemctl } from '#platform/system/systemd.ts';
import { isUpdaterRunning, requireAgentUnit } from './updater.ts';

type RebootsOptions = Pick<AgentInterfaces, 'facts' | 'log' | 'policy' | 'reboot'> & { onRefused: () => void };

/**
 * Reboots the machine. Throws if this agent would not return, or if that would interrupt the updater of a cancelled
 * run.
 */
export async function rebootMachine(): Promise<void> {
  await requireAgentUnit();
  if (await isUpdaterRunning()) throw new Error('an update of its operating system is still running');
  await systemctl('reboot');
}

export class Reboots implements Part {
  readonly #options: RebootsOptions;
  /** The current order, by the time of its request, and why it was not carried out. */
  #order: { at: string; problem?: string } | undefined;
  /** Until Caddy runs its table, the node's report has the `ingress_revision` of the previous boot. */
  #routes: 'unknown' | 'missing' | 'served' = 'unknown';

  constructor(options: RebootsOptions) {
    this.#options = options;
  }

  /**
   * Reboots the machine once for each new order in the node's record. Also notes whether Caddy serves its routes yet.
   */
  follow({ reading, snapshot }: PassResult): void {
    const { facts, log, onRefused } = this.#options;
    if (reading.trustLevel !== 'trusted' || !reading.node || snapshot.isShuttingDown) return;
    const { node } = reading;
    const { mode, table } = snapshot.caddy;
    const lacksRoutes = node.reboot && mode !== 'off' && table && appliedRevision(snapshot) === undefined;
    if (this.#routes !== 'served') this.#routes = lacksRoutes ? 'missing' : 'served';
    const requestedAt = orderFor(node, facts.bootId)?.requested_at;
    if (requestedAt === this.#order?.at) return;
    const order: { at: string; problem?: string } | undefined =
      requestedAt === undefined ? undefined : { at: requestedAt };
    this.#order = order;
    if (!order) return;
    this.#reboot().catch((err: unknown) => {
      log.warn({ err }, 'could not reboot the machine');
      order.problem = asPhotonError(err).message;
      onRefused();
    });
  }

  conditions(): ConditionView[] {
    const { at, problem } = this.#order ?? {};
    const reasons = [
      ...(at === undefined || problem === undefined ? [] : [explain('reboot_refused', { problem, requested_at: at })]),
      ...(this.#routes === 'missing' ? [explain('reboot_routes')] : []),
    ];
    return reasons.map((reason) => ({ type: reason.reason, ...reason }));
  }

  async #reboot(): Promise<void> {
    const { log, policy, reboot } = this.#options;
    if (policy.rules().reboot === false) throw new Error(forbidsReboot);
    if (!reboot) throw new Error('it has no machine to reboot');
    log.info({}, 'an operator has ordered a reboot of the machine');
    await reboot();
  }
}
