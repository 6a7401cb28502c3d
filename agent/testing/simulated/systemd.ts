// The units of systemd that a simulated machine already has. Each listens at one port while it runs, and has no main
// process.
import type { Systemd } from '#agent/drivers/process/existing-units.ts';
import type { Life } from './gate.ts';
import type { SimulatedMachine } from './machine.ts';

interface InstalledUnit {
  addr: string;
  port: number;
  isActive: boolean;
}

export class SimulatedSystemd {
  /** By name. Only agents that start later control them. */
  readonly units = new Map<string, InstalledUnit>();
  readonly #host: SimulatedMachine;

  constructor(host: SimulatedMachine) {
    this.#host = host;
  }

  port(life: Life, checkPort: Systemd['checkPort']): Systemd {
    const { gate } = this.#host;
    return {
      show: (name) =>
        gate.pass(life, 'systemd.show', 'engine_failed', () => {
          const unit = this.units.get(name);
          return {
            Id: name,
            LoadState: unit ? 'loaded' : 'not-found',
            ActiveState: unit?.isActive ? 'active' : 'inactive',
            MainPID: '0',
          };
        }),
      control: (verb, name) =>
        gate.pass(life, `systemd.${verb}`, 'process_failed', () => {
          const unit = this.units.get(name);
          if (unit) unit.isActive = verb === 'start';
        }),
      checkPort,
    };
  }

  listensAt(addr: string, port: number): boolean {
    return [...this.units.values()].some((unit) => unit.isActive && unit.addr === addr && unit.port === port);
  }

  stopAll(): void {
    for (const unit of this.units.values()) unit.isActive = false;
  }
}
