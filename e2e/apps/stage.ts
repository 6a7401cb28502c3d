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

/** An app whose files are on the server, and whose images are in the registry. */
export interface Project {
  laptop: Laptop;
  /** As the user wrote it, before any update. */
  compose: ComposeFile;
  /** The directory with the user's files on the server. */
  projectDir: string;
  /** Of the images in the registry, by name. */
  digests: Map<string, string>;
  /** Runs photoncloud-ctl in `projectDir`, and returns its output. Rejects unless it exits with 0. */
  ctl: (...args: string[]) => Promise<string>;
}

export interface Stage extends Project {
  cluster: InstalledCluster;
  server: Machine;
  pausePulls: Internet['pausePulls'];
  /** Prepares a further app, by the name of its folder. */
  addProject(name: string): Promise<Project>;
  stop(): Promise<void>;
}

interface StageOptions {
  /** Prepares the machine before `install`. */
  prepare?: (server: Machine) => Promise<void>;
  /** As for `startInternet`. */
  hasS3?: boolean;
  /** Whether the cluster has a second machine, which only runs apps. */
  hasWorker?: boolean;
  /** As for `installCluster`. */
  deb?: string;
}

export async function startStage(app: App, options: StageOptions = {}): Promise<Stage> {
  const scratch = await createScratch(`${app.name}-internet`);
  try {
    return await startIn(scratch, app, options);
  } catch (error) {
    await scratch.close();
    throw error;
  }
}

/** Reads the compose file of an app, and finds its images and its domain. */
function readProject(name: string): { compose: ComposeFile; images: string[]; domain: string } {
  const compose = parse(readFileSync(join(import.meta.dirname, name, 'compose.yaml'), 'utf8')) as ComposeFile;
  const services = Object.values(compose.services);
  const [route] = services.flatMap((service) => service['x-photoncloud']?.routes ?? []);
  const domain = route?.host ?? assert.fail(`the app ${name} has no route`);
  return { compose, images: services.map((service) => service.image), domain };
}

async function startIn(
  scratch: Scratch,
  app: App,
  { hasS3 = false, hasWorker, prepare, deb }: StageOptions,
): Promise<Stage> {
  const first = readProject(app.name);

  // Missing images are built during the installation. `pushImages` reports a failure.
  const building = buildImages([...first.images, app.update.image]).catch(() => undefined);
  scratch.onClose(() => building);
  const certificate = createPublicCertificate(scratch);
  const cluster = await installCluster({
    name: app.name,
    machines: [{ roles: 'ingress' }, ...(hasWorker ? [{}] : [])],
    hasDefaultTimings: true,
    deb,
    prepare: async (machine) => {
      await trust(machine, certificate.root);
      await prepare?.(machine);
    },
  });
  scratch.onClose(() => cluster.stop());
  const { net, first: server } = cluster;

  const clients = cluster.machines.slice(1);
  for (const client of clients) await trust(client, certificate.root);
  const internet = await startInternet({ net, scratch, certificate, server, clients, domain: first.domain, hasS3 });
  await building;

  const caFile = join(scratch.dir, 'acme-root.crt');
  writeFileSync(caFile, internet.acmeRoot);
  const { netns } = await net.addHost('laptop', 3);

  const addProject = async (name: string, laterImages: readonly string[] = []): Promise<Project> => {
    const { compose, domain, images } = readProject(name);
    const digests = await pushImages(internet.registry, [...images, ...laterImages]);
    if (domain !== first.domain) await server.must('cat >>/etc/hosts', { input: `${server.ip} ${domain}\n` });

    const sourceDir = join(import.meta.dirname, name);
    const projectDir = `/root/${name}`;
    for (const file of readdirSync(sourceDir)) {
      await server.write(`${projectDir}/${file}`, readFileSync(join(sourceDir, file)));
    }

    const env = `PHOTONCLOUD_TIMEOUT=${patienceMs / 1000}s`;
    const ctl = async (...args: string[]): Promise<string> => {
      const output = await server.must(`cd ${projectDir}; ${env} photoncloud-ctl ${args.map(quote).join(' ')} 2>&1`);
      console.log(`$ photoncloud-ctl ${args.join(' ')}\n${output}`);
      return output;
    };
    return { laptop: { netns, scratch, domain, serverIp: server.ip, caFile }, compose, projectDir, digests, ctl };
  };

  const project = await addProject(app.name, [app.update.image]);
  return { ...project, cluster, server, pausePulls: internet.pausePulls, addProject, stop: () => scratch.close() };
}
