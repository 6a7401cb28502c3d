// The surroundings of a story: a server with PhotonCloud, the internet with the app's images, and the user's laptop.
// Guarantees: the server has the defaults of `install`, and no image of the app. Everything ends with `stop`.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { createScratch, patienceMs, type Scratch } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { createPublicCertificate, type Internet, startInternet, trust } from '#e2e/machines/internet.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { quote } from '#install/ssh/shell.ts';
import type { App } from './app.ts';
import type { Laptop } from './browser.ts';
import { buildImages, pushImages } from './images.ts';

/** The fields of a compose file that the story reads. */
export interface ComposeFile {
  services: Record<string, { image: string; volumes?: string[]; 'x-photoncloud'?: { routes: { host: string }[] } }>;
  volumes: Record<string, null>;
}

export interface Stage {
  cluster: InstalledCluster;
  server: Machine;
  laptop: Laptop;
  /** As the user wrote it, before any update. */
  compose: ComposeFile;
  /** The directory with the user's files on the server. */
  projectDir: string;
  /** Of the images in the registry, by name. */
  digests: Map<string, string>;
  pausePulls: Internet['pausePulls'];
  /** Runs photoncloud-ctl in `projectDir`, and returns its output. Rejects unless it exits with 0. */
  ctl(...args: string[]): Promise<string>;
  stop(): Promise<void>;
}

/** Prepares a machine before `install`. */
type Prepare = (server: Machine) => Promise<void>;

export async function startStage(app: App, prepare?: Prepare): Promise<Stage> {
  const scratch = await createScratch(`${app.name}-internet`);
  try {
    return await startIn(scratch, app, prepare);
  } catch (error) {
    await scratch.close();
    throw error;
  }
}

async function startIn(scratch: Scratch, app: App, prepare: Prepare | undefined): Promise<Stage> {
  const sourceDir = join(import.meta.dirname, app.name);
  const compose = parse(readFileSync(join(sourceDir, 'compose.yaml'), 'utf8')) as ComposeFile;
  const images = [...Object.values(compose.services).map((service) => service.image), app.update.image];
  const [route] = compose.services[app.update.service]?.['x-photoncloud']?.routes ?? [];
  const domain = route?.host ?? assert.fail(`the service ${app.update.service} has no route`);

  // Missing images are built during the installation. `pushImages` reports a failure.
  const building = buildImages(images).catch(() => undefined);
  scratch.onClose(() => building);
  const certificate = createPublicCertificate(scratch);
  const cluster = await installCluster({
    name: app.name,
    machines: [{ roles: 'ingress' }],
    hasDefaultTimings: true,
    prepare: async (machine) => {
      await trust(machine, certificate.root);
      await prepare?.(machine);
    },
  });
  scratch.onClose(() => cluster.stop());
  const { net, first: server } = cluster;

  const { registry, pausePulls, acmeRoot } = await startInternet({ net, scratch, certificate, server, domain });
  await building;
  const digests = await pushImages(registry, images);

  const caFile = join(scratch.dir, 'acme-root.crt');
  writeFileSync(caFile, acmeRoot);
  const { netns } = await net.addHost('laptop', 3);
  const laptop = { netns, scratch, domain, serverIp: server.ip, caFile };

  const projectDir = `/root/${app.name}`;
  for (const name of readdirSync(sourceDir)) {
    await server.write(`${projectDir}/${name}`, readFileSync(join(sourceDir, name)));
  }

  const env = `PHOTONCLOUD_TIMEOUT=${patienceMs / 1000}s`;
  const ctl = async (...args: string[]): Promise<string> => {
    const output = await server.must(`cd ${projectDir}; ${env} photoncloud-ctl ${args.map(quote).join(' ')} 2>&1`);
    console.log(`$ photoncloud-ctl ${args.join(' ')}\n${output}`);
    return output;
  };
  return { cluster, server, laptop, compose, projectDir, digests, pausePulls, ctl, stop: () => scratch.close() };
}
