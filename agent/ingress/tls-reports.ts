// Reports the certificate that Caddy presents for each host, and why a host has none.
// Guarantees: an expiry comes from a handshake. What cannot be observed stays as it was reported, and an unchanged
// report is not written.
import { isIp, isLoopback } from '#model/core/address.ts';
import type { TlsReport } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { timestamp } from '#model/core/time.ts';
import { caddyAddressesOf } from '#model/ingress/routes.ts';
import {
  checkAgainInMs,
  type HostReport,
  orderResults,
  shortProblem,
  tlsReport,
} from '#plan/ingress/node/tls-report.ts';
import { secureAddress } from '#plan/ingress/node/https.ts';
import { certificateProblem } from '#plan/ingress/node/route-secrets.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import type { Timer } from '#platform/ports.ts';
import { repeatSpread } from '#platform/time/periodic.ts';
import type { AgentInterfaces, HostChecks } from '#agent/core/interfaces.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import { OwnReport, type OwnReportOptions } from '#agent/core/own-report.ts';
import { caddyProcess } from './caddy.ts';

interface TlsReportsOptions
  extends OwnReportOptions,
    Pick<AgentInterfaces, 'addresses' | 'clock' | 'log' | 'processes' | 'random'> {
  hosts: HostChecks;
}

const everyMs = 3000;

export class TlsReports implements Part {
  readonly #options: TlsReportsOptions;
  readonly #record: OwnReport<'tls-report'>;
  #snapshot: NodeSnapshot | undefined;
  #timer: Timer | undefined;
  /** By host, monotonic ms. A reload of Caddy replaces it, also during a check. */
  #dueAtMs = new Map<string, number>();

  constructor(options: TlsReportsOptions) {
    this.#options = options;
    this.#record = new OwnReport(options, 'tls-report');
  }

  follow({ snapshot }: PassResult): void {
    const { caddy } = (this.#snapshot = snapshot);
    if (caddy.behindSinceMs !== undefined) this.#dueAtMs = new Map();
    if (!this.#options.guard()) this.#record.forget();
    if (!caddy.table?.https) return;
    const onFailure = (err: unknown): void =>
      this.#options.log.info({ err }, 'could not report the certificates of routes; the agent retries');
    this.#timer ??= repeatSpread(this.#options, everyMs, () => this.#report(), onFailure);
  }

  close(): void {
    this.#timer?.cancel();
    this.#snapshot = undefined;
  }

  async #report(): Promise<void> {
    if (!this.#options.guard()) return;
    await this.#record.update(async (before) => {
      const next = await this.#observe(before);
      return sameJson(next, before) ? undefined : next;
    });
  }

  /**
   * Returns the report about Caddy's certificates, with a new check of each host that is due. Undefined if Caddy does
   * not run with the current routes. The result of an ACME order comes from Caddy's log, or else stays as it was
   * reported.
   */
  async #observe(before: TlsReport | undefined): Promise<TlsReport | undefined> {
    const { clock, nodeId, processes } = this.#options;
    const snapshot = this.#snapshot;
    const dueAtMs = this.#dueAtMs;
    if (!snapshot) return undefined;
    const { caddy } = snapshot;
    if (!caddy.table?.https || caddy.behindSinceMs !== undefined || !caddy.running.known) return undefined;
    const listen = secureAddress(caddyAddressesOf(caddy.table, caddy));
    if (listen === undefined) return tlsReport(nodeId, [], true);
    const orders = orderResults(caddy.mode === 'managed' ? (await processes.output(caddyProcess)).text : '');
    const reported = new Map(before?.hosts.map((host) => [host.host, host]));
    const hosts: HostReport[] = [];
    for (const secured of caddy.table.https.hosts) {
      if (!this.#snapshot) return undefined;
      const { host, tls } = secured;
      const last = reported.get(host) ?? { host };
      const usesAcme = tls === 'acme';
      const problem = usesAcme
        ? orders.has(host)
          ? orders.get(host)
          : last.problem
        : shortProblem(certificateProblem(snapshot, secured));
      const isDue = problem !== last.problem || clock.monotonic() >= (dueAtMs.get(host) ?? 0);
      const next = isDue ? await this.#check(listen, last, problem, usesAcme) : last;
      if (isDue) dueAtMs.set(host, clock.monotonic() + checkAgainInMs(next, clock.now()));
      hosts.push(next);
    }
    return tlsReport(nodeId, hosts, false);
  }

  /**
   * Asks Caddy for the certificate of a host, and returns its report; if Caddy does not respond, the last expiry stays.
   * After a failed ACME order, it adds where the host's DNS leads, unless that is this node.
   */
  async #check(listen: string, last: HostReport, failure: string | undefined, usesAcme: boolean): Promise<HostReport> {
    const { host } = last;
    const seen = await this.#options.hosts.certificate(listen, host);
    const [expiresAt, issuer] =
      seen === undefined
        ? [last.expires_at, last.issuer]
        : seen === 'none'
          ? []
          : [timestamp(seen.expiresAtMs), seen.issuer];
    // The line about the success may have left the end of the log.
    const isRenewed = usesAcme && failure === last.problem && (expiresAt ?? '') > (last.expires_at ?? '');
    const problem = isRenewed ? undefined : failure;
    const addresses = usesAcme && problem !== undefined ? await this.#otherAddresses(host) : undefined;
    return {
      host,
      ...(expiresAt && { expires_at: expiresAt }),
      ...(issuer && { issuer }),
      ...(problem && { problem }),
      ...(addresses && { addresses }),
    };
  }

  /**
   * Returns up to eight addresses of a host name; undefined if it leads to this machine or the floating address, or DNS
   * fails.
   */
  async #otherAddresses(host: string): Promise<string[] | undefined> {
    const { addresses, hosts } = this.#options;
    const found = await hosts.addresses(host);
    if (found?.includes(this.#snapshot?.caddy.table?.floating?.address ?? '')) return undefined;
    const isHere = await Promise.all(
      (found ?? []).filter((address) => !isLoopback(address)).map((address) => addresses.has(address)),
    );
    return isHere.includes(true) ? undefined : found?.filter(isIp).sort().slice(0, 8);
  }
}
