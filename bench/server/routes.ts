// Requests through a route to nginx, on the ingress node and on a second one. The peers are Caddy and Traefik, which
// call the same image directly on a machine without an agent. All take turns, and each rate is a median.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '#testing/scratch.ts';
import type { InstalledCluster } from '#e2e/machines/cluster.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { spentMs } from '#bench/harness/processes.ts';
import { type Figure, median, printTable } from '#bench/harness/report.ts';
import { checkResponse, countResponses, type Request } from './load.ts';
import { programsOf } from './programs.ts';
import { addProgram, composeCommand, deployCommand, files, nginxImage, withSite, writeComposeFile } from './site.ts';

const rounds = 5;
const turnS = 2;

/** A way from a client to nginx. */
interface Path {
  name: string;
  origin: string;
  address: string;
  /** The machines whose programs forward the requests. */
  machines: readonly Machine[];
}

/** Paths of ours, each with its least share of Caddy's rate, and those of the peers with the same protocol. */
interface Comparison {
  ours: (Path & { share: number })[];
  caddy: Path;
  traefik: Path;
}

interface Turn {
  rate: number;
  /** Processor time for a request, by program. */
  costs: { program: string; microseconds: number }[];
}

export function routes(): Promise<Figure[]> {
  return withSite('routes', [{}], async (cluster, peer) => {
    await Promise.all([startStacks(cluster), startPeers(peer)]);

    const figures: Figure[] = [];
    for (const comparison of comparisonsOf(cluster, peer))
      for (const file of files) figures.push(...(await compare(comparison, file)));
    return figures;
  });
}

async function startStacks(cluster: InstalledCluster): Promise<void> {
  const { first } = cluster;
  const start = async (stack: string, node: Machine, routes: object[]): Promise<void> => {
    const deploy = { placement: { constraints: [`node.id==${node.name}`] } };
    await writeComposeFile(first, stack, {
      web: { image: nginxImage, expose: [80], deploy, 'x-photoncloud': { routes } },
    });
    await first.must(deployCommand(stack));
  };
  await start('near', first, [{ host: 'web.example' }, { host: 'web.internal', tls: 'internal' }]);
  await start('far', cluster.machine(2), [{ host: 'far.example' }]);
}

async function startPeers(peer: Machine): Promise<void> {
  await addProgram(peer, 'traefik');
  for (const file of ['Caddyfile', 'traefik.yaml'])
    await peer.write(`/srv/${file}`, readFileSync(join(import.meta.dirname, file)));
  await writeComposeFile(peer, 'near', { web: { image: nginxImage } });

  await peer.must(`${composeCommand('near')}
    app=$(docker inspect --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' near-web-1)
    start() { systemd-run --setenv=HOME=/root --setenv=APP=$app "$@"; }
    start caddy run --config /srv/Caddyfile
    start traefik --providers.file.filename=/srv/traefik.yaml --global.checknewversion=false \\
      --entrypoints.plain.address=:8080 --entrypoints.secure.address=:8443`);
}

function comparisonsOf(cluster: InstalledCluster, peer: Machine): Comparison[] {
  const { first } = cluster;
  const plain = 'http://web.example';
  const secure = 'https://web.internal';
  const through = (name: string, origin: string, machine: Machine, port: number): Path => ({
    name,
    origin,
    address: `${machine.ip}:${port}`,
    machines: [machine],
  });
  const far = through('a route to a second machine', 'http://far.example', first, 80);
  return [
    {
      ours: [
        { ...through('a route', plain, first, 80), share: 0.85 },
        { ...far, machines: [first, cluster.machine(2)], share: 0.5 },
      ],
      caddy: through('Caddy', plain, peer, 80),
      traefik: through('Traefik', plain, peer, 8080),
    },
    {
      ours: [{ ...through('a route with HTTPS', secure, first, 443), share: 0.85 }],
      caddy: through('Caddy', secure, peer, 443),
      traefik: through('Traefik', secure, peer, 8443),
    },
  ];
}

async function compare({ caddy, ours, traefik }: Comparison, file: (typeof files)[number]): Promise<Figure[]> {
  const requestOf = ({ address, origin }: Path): Request => ({ url: origin + file.path, address, bytes: file.bytes });
  const paths = [...ours, caddy, traefik];
  for (const path of paths) {
    await waitFor(`a response of ${path.name}`, () => checkResponse(requestOf(path)));
    // Until the code is compiled, and the connections to the app are open.
    await countResponses(requestOf(path), turnS);
  }

  const turns = new Map<Path, Turn[]>(paths.map((path) => [path, []]));
  for (let round = 0; round < rounds; round++)
    for (const path of round % 2 === 0 ? paths : paths.toReversed())
      turns.get(path)?.push(await takeTurn(path, requestOf(path)));
  printTurns(caddy.origin + file.path, turns);

  const rateOf = (path: Path): number => median((turns.get(path) ?? []).map(({ rate }) => rate));
  return ours.flatMap((path) => {
    const figure = {
      name: `${path.name}, ${file.name}`,
      value: rateOf(path),
      unit: 'requests/s',
      compared: 'ratio',
    } as const;
    return [
      { ...figure, peer: caddy.name, peerValue: rateOf(caddy), target: { at_least: path.share } },
      { ...figure, peer: traefik.name, peerValue: rateOf(traefik) },
    ];
  });
}

async function takeTurn({ machines }: Path, request: Request): Promise<Turn> {
  const programs = machines.flatMap((machine) =>
    programsOf(machine).map(({ name, pid }) => ({
      program: `${name} on ${machine.name}`,
      pid,
      beforeMs: spentMs(pid),
    })),
  );
  const responses = await countResponses(request, turnS);
  const costs = programs.map(({ beforeMs, pid, program }) => ({
    program,
    microseconds: (1000 * (spentMs(pid) - beforeMs)) / responses,
  }));
  return { rate: responses / turnS, costs };
}

/** Prints the spread of the rates, and where the time goes. Other load on the machine changes that time less. */
function printTurns(title: string, turns: ReadonlyMap<Path, readonly Turn[]>): void {
  const rows = [...turns].map(([path, ofPath]) => {
    const byProgram = Map.groupBy(
      ofPath.flatMap(({ costs }) => costs),
      ({ program }) => program,
    );
    const costs = [...byProgram].flatMap(([program, ofProgram]) => {
      const microseconds = Math.round(median(ofProgram.map((cost) => cost.microseconds)));
      return microseconds === 0 ? [] : `${program} ${microseconds}`;
    });
    return [path.name, ofPath.map(({ rate }) => rate.toFixed(0)).join(' '), costs.join(', ')];
  });
  printTable(title, [['path', 'requests/s in each round', 'µs of processor time for a request'], ...rows]);
}
