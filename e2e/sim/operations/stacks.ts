// The commands of the stack's user, some of which lose their writer or the leader.
// Guarantees: a command runs beside the simulation, so it takes no time of its step.
import { type App, type Command, deploy, remove, rollBack, runCommand, setVariable, userName } from '#e2e/sim/world/deployer.ts';
import { fatalValue, type Quality } from '#e2e/sim/world/images.ts';
import type { World } from '#e2e/sim/world/world.ts';
import type { Draw } from './scene.ts';

const qualities: readonly Quality[] = ['works', 'works', 'works', 'slow', 'crashes', 'crashes', 'unpullable'];
/** `site` is `front` under another name. */
const kinds = {
  front: { host: 'shop.example' },
  site: { host: 'shop.example' },
  api: { data: 'migrated' },
  mailer: { data: 'database' },
  db: { data: 'volume' },
} satisfies Record<string, Omit<App, 'image'>>;

export class StackUser {
  /** The internal errors of commands. */
  readonly violations: string[] = [];
  readonly #world: World;
  /** Of the last files that were deployed. */
  #apps: Record<string, App> = {};

  constructor(world: World) {
    this.#world = world;
  }

  /** Deploys files whose images all work, with a variable that crashes none. */
  deployWorking(): void {
    const { images } = this.#world;
    const names = ['front', 'api', 'db'] as const;
    this.#apps = Object.fromEntries(names.map((name) => [name, { ...kinds[name], image: images.publish() }]));
    this.#start(deploy(this.#apps, 'hello'), 'deployer');
  }

  /** Starts a random command, and describes it. */
  operate(draw: Draw): string {
    const [command, description] = this.#choose(draw);
    const kill = draw.chance(0.5) ? this.#planKill(draw) : '';
    this.#start(command, draw.chance(0.5) ? 'deployer' : 'operator');
    return `stack ${description}${kill}`;
  }

  #choose(draw: Draw): [Command, string] {
    if (draw.chance(0.07)) return [remove, 'delete'];
    if (draw.chance(0.15)) return [rollBack, 'rollback'];
    if (draw.chance(0.2)) {
      const value = draw.chance(0.3) ? fatalValue : `hello-${draw.whole(1, 3)}`;
      return [setVariable(value), `variable ${value}`];
    }

    const names = [draw.chance(0.7) ? 'front' : 'site', 'api', 'mailer', 'db'] as const;
    const changes: string[] = [];
    const appOf = (name: keyof typeof kinds): App => {
      const kept = this.#apps[name];
      if (kept && draw.chance(0.6)) return kept;

      const quality = draw.of(qualities);
      const app = { ...kinds[name], image: this.#world.images.publish(quality) };
      changes.push(`${name} ${app.image} ${quality}`);
      return app;
    };
    const present = names.filter((_name, index) => index === 0 || draw.chance(0.8));
    this.#apps = Object.fromEntries(present.map((name) => [name, appOf(name)]));
    return [deploy(this.#apps), `deploy of ${present.join(', ')} (${changes.join(', ')})`];
  }

  /** Kills the writer or a controller at one of its next writes. */
  #planKill(draw: Draw): string {
    const isWriter = draw.chance(0.3);
    const kill = draw.chance(0.5) ? 'before' : 'after';
    const skip = draw.whole(0, isWriter ? 4 : 30);
    let writes = 0;
    this.#world.killAt = (program) => ((program === userName) === isWriter && writes++ === skip ? kill : undefined);
    return `; the ${isWriter ? 'writer' : 'leader'} is killed ${kill} write ${skip}`;
  }

  #start(command: Command, role: 'deployer' | 'operator'): void {
    runCommand(this.#world, command, role).then(
      (outcome) => this.#world.trace.add(`the command of the stack ends: ${outcome}`),
      (thrown: unknown) => this.violations.push(`a command of the stack has failed: ${String(thrown)}`),
    );
  }
}
