// The user of the simulated stack, who runs the real operations. Each command is a program that can be killed.
import { Life } from '#agent/testing/simulated/gate.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Service } from '#model/core/generated.ts';
import { follow } from '#ops/core/stream.ts';
import { deleteStack } from '#ops/stacks/delete.ts';
import { deployStack } from '#ops/stacks/deploy.ts';
import type { StackContext } from '#ops/stacks/directories.ts';
import { rollbackStack, setStackVariables } from '#ops/stacks/redeploy.ts';
import type { Principal } from '#plan/access/principal.ts';
import { silentLog } from '#platform/silent-log.ts';
import { contextsOf } from './contexts.ts';
import { migrateCommand } from './images.ts';
import { mortalClock, mortalStore } from './mortal.ts';
import { clusterId, type World } from './world.ts';
// A first import during a run would take real time.
import '#compose/bundle.ts';

export const stack = 'shop';
/** Each app has this variable of the stack in its environment. */
export const variable = 'GREETING';
export const databaseVariable = 'DATABASE_URL';
export const userName = 'anna';

/** A service of a compose file. */
export interface App {
  image: string;
  /** With `migrated`, the job `migrate` runs its image before it starts. */
  data?: 'volume' | 'database' | 'migrated';
  /** Of its route. */
  host?: string;
  update?: Service['update'];
}

export type Command = (context: StackContext) => AsyncGenerator<unknown, unknown>;

/** `value`: sets the variable with this deployment. */
export function deploy(apps: Readonly<Record<string, App>>, value?: string): Command {
  const services = Object.fromEntries(Object.entries(apps).flatMap(([name, app]) => composeServicesOf(name, app)));
  const text = JSON.stringify({ services, volumes: { data: {} } });
  const files = { '/shop/compose.yaml': { kind: 'file' as const, text } };
  const bundle = { names: ['compose.yaml'], directory: '/shop', env_files: [], profiles: [], variables: {}, files };
  const setVariables = value === undefined ? {} : { [variable]: value };
  return (context) => deployStack(context, { stack, bundle, prune: true, setVariables });
}

function composeServicesOf(name: string, { data, host, image, update }: App): [string, object][] {
  const database = { [databaseVariable]: 'postgres://db.example/shop' };
  const app = {
    image,
    restart: 'always',
    expose: ['8080'],
    environment: { [variable]: `\${${variable}:-}`, ...(data && data !== 'volume' && database) },
    ...(data === 'volume' && { volumes: ['data:/data'] }),
    'x-photoncloud': { update, routes: host === undefined ? undefined : [{ host }] },
  };
  if (data !== 'migrated') return [[name, app]];

  return [
    [name, { ...app, depends_on: { migrate: { condition: 'service_completed_successfully' } } }],
    ['migrate', { image, command: [migrateCommand], environment: database }],
  ];
}

export function setVariable(value: string): Command {
  return (context) => setStackVariables(context, { stack, setVariables: { [variable]: value } });
}

export const rollBack: Command = (context) => rollbackStack(context, { stack, prune: true });
export const remove: Command = (context) => deleteStack(context, { stack, confirm: true });

/** Runs a command, and resolves with `done`, `killed`, or the error that has refused it. Rejects at an internal error. */
export function runCommand(world: World, command: Command, role: 'deployer' | 'operator'): Promise<string> {
  const life = new Life();
  const ports = {
    store: mortalStore(world.userClient, life, (operations) => world.killAt(userName, operations)),
    clock: mortalClock(world.clock, life, { ms: 0, setAtMs: 0 }),
    random: world.randomOf(userName, world.store.revision),
    log: silentLog,
    clusterId,
  };
  const principal: Principal = { name: userName, roles: [role === 'deployer' ? { role, stack } : { role }] };
  const context = contextsOf(world, ports)(principal, new AbortController().signal);

  const killed = new Promise<string>((resolve) => life.onEnd(() => resolve('killed')));
  const ended = follow(command(context), () => undefined).then(
    () => 'done',
    (thrown: unknown) => {
      if (!(thrown instanceof PhotonError) || thrown.code === 'internal') throw thrown;
      return `${thrown.code}: ${thrown.message}`;
    },
  );
  return Promise.race([killed, ended]).finally(() => life.end());
}
