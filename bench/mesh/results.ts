// Collects the measured values by quantity and proxy, as medians of all rounds, and compares them with the targets of
// the mesh.
import { type Figure, keep, median, printTable, report, round } from '#bench/harness/report.ts';
import { type Quantity, units, type Values } from './measures.ts';

export class Results {
  readonly #found = new Map<string, Map<string, number[]>>();

  add(measure: string, proxy: string, values: Values): void {
    for (const [quantity, value] of Object.entries(values)) {
      const name = `${measure} ${quantity}`;
      const row = this.#found.get(name) ?? new Map<string, number[]>();
      this.#found.set(name, row.set(proxy, [...(row.get(proxy) ?? []), value]));
    }
  }

  /** The median; undefined if it was not measured. */
  get(name: string, proxy: string): number | undefined {
    const values = this.#found.get(name)?.get(proxy);
    return values && median(values);
  }

  /** Prints all measured values and the comparison with the targets, and writes both to bench/out/. */
  report(): void {
    const proxies = [...new Set([...this.#found.values()].flatMap((row) => [...row.keys()]))];
    const rows = [...this.#found.keys()].map((name) => ({
      name,
      unit: unitOf(name),
      values: this.#row(name, proxies),
    }));
    keep('mesh-measured', rows);
    const cells = rows.map(({ name, unit, values }) => [
      name,
      unit,
      ...proxies.map((proxy) => String(values[proxy] ?? '')),
    ]);
    printTable('all measured values', [['', '', ...proxies], ...cells]);
    const figures = targets.flatMap((target) => this.#figure(target));
    if (figures.length > 0) report('mesh', figures);
  }

  #row(name: string, proxies: readonly string[]): Record<string, number> {
    return Object.fromEntries(
      proxies.flatMap((proxy) => {
        const value = this.get(name, proxy);
        return value === undefined ? [] : [[proxy, round(value)]];
      }),
    );
  }

  #figure({ name, of, than, without, atMost, atLeast }: Target): Figure[] {
    // Subtracts the cost without any proxy.
    const baseCost = without === undefined ? 0 : this.get(name, without);
    const value = this.get(name, of);
    const peerValue = than === undefined ? (atMost ?? atLeast) : this.get(name, than);
    if (value === undefined || peerValue === undefined || baseCost === undefined) return [];
    return [
      {
        name: `${of}: ${name}${without === undefined ? '' : ', added'}`,
        value: value - baseCost,
        unit: unitOf(name),
        peer: than ?? 'limit',
        peerValue: peerValue - baseCost,
        compared: than === undefined ? 'value' : 'ratio',
        target: atMost === undefined ? { at_least: atLeast ?? 0 } : { at_most: atMost },
      },
    ];
  }
}

function unitOf(name: string): string {
  return units[name.slice(name.indexOf(' ') + 1) as Quantity];
}

interface Target {
  name: `${string} ${Quantity}`;
  of: string;
  /** The proxy to compare with. Absent: the target is an absolute value. */
  than?: string;
  /** Subtract the value of this one. */
  without?: string;
  atMost?: number;
  atLeast?: number;
}

const tcp = 'photoncloud-tcp';
const http = 'photoncloud-http';
const grpc = 'photoncloud-grpc';

const targets: readonly Target[] = [
  { name: 'small-32 cpu', of: tcp, than: 'haproxy-tcp', atMost: 1.5 },
  { name: 'small-32 cpu', of: tcp, than: 'stunnel', atMost: 1 },
  { name: 'small-32 cpu', of: tcp, than: 'nginx-stream', atMost: 1.3 },
  { name: 'small-32 cpu', of: http, than: 'caddy', atMost: 0.9 },
  ...(['grpc-32', 'grpc-256', 'grpc-4x64'] as const).map(
    (measure): Target => ({ name: `${measure} rate`, of: grpc, than: 'caddy-grpc', atLeast: 0.9 }),
  ),
  { name: 'handshakes rate', of: tcp, than: 'haproxy-tcp', atLeast: 0.8 },
  { name: 'stream speed', of: tcp, than: 'haproxy-tcp', atLeast: 0.8 },
  { name: 'latency p99', of: tcp, than: 'caddy', without: 'direct', atMost: 1 },
  { name: 'latency p99', of: http, than: 'caddy', without: 'direct', atMost: 1 },
  ...[tcp, http].flatMap((of): Target[] => [
    { name: 'memory idle', of, atMost: 90 },
    { name: 'memory with1000', of, atMost: 170 },
  ]),
  { name: 'node idle', of: 'photoncloud-node', atMost: 120 },
];
