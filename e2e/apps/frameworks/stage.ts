// What a user with new projects has: a server with PhotonCloud, a Gitea with a repository for each framework, and the
// internet with base images, packages and Let's Encrypt.
// Guarantees: the server has the defaults of `install`, and no image. Nothing leaves the test's network. Everything ends
// with `stop`.
import { execFile } from 'node:child_process';
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { type Gitea, startGitea } from '#testing/gitea.ts';
import { createScratch, type Scratch } from '#testing/scratch.ts';
import { Browser } from '#e2e/apps/browser.ts';
import { buildImages, pushImages } from '#e2e/apps/images.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { createPublicCertificate, startInternet, trust } from '#e2e/machines/internet.ts';
import { type Mirror, startMirror } from './mirror.ts';

export const frameworks = ['html', 'express', 'django', 'vite', 'next'] as const;
/** Every name leads to the server. Django's `ALLOWED_HOSTS` has those below `example.org`. */
export const baseDomain = 'apps.example.org';

export interface FrameworkStage {
  cluster: InstalledCluster;
  gitea: Gitea;
  /** Private ones, each with one commit. */
  repositories: Record<(typeof frameworks)[number], Awaited<ReturnType<Gitea['createRepository']>>>;
  /** Reads all repositories. */
  token: string;
  /** The directory with the files of each project, below its name. */
  projects: string;
  /** The directory of prepare.sh. */
  prepared: string;
  mirror: Mirror;
  /** Returns a visitor of a host name, who trusts only Let's Encrypt. */
  visitor(host: string): Browser;
  stop(): Promise<void>;
}

const images = ['node:26', 'node:26-slim', 'python:3.14', 'python:3.14-slim', 'caddy:2-alpine'];

/** Creates the projects, their packages and the base images, unless they are cached. Returns the path of prepare.sh. */
async function prepare(): Promise<string> {
  const preparing = promisify(execFile)(join(import.meta.dirname, 'prepare.sh'));
  preparing.child.stdin?.end();
  preparing.child.stderr?.pipe(process.stderr);
  const { stdout } = await preparing;
  await buildImages(images);
  return stdout.trim();
}

/** Starts all parts. The cluster has no base domain yet. */
export async function startFrameworkStage(): Promise<FrameworkStage> {
  const prepared = await prepare();
  const scratch = await createScratch('frameworks');
  try {
    return await startIn(scratch, prepared);
  } catch (error) {
    await scratch.close();
    throw error;
  }
}

async function startIn(scratch: Scratch, prepared: string): Promise<FrameworkStage> {
  const certificate = createPublicCertificate(scratch);
  const cluster = await installCluster({
    name: 'frameworks',
    machines: [{ roles: 'ingress' }],
    prepare: (machine) => trust(machine, certificate.root),
  });
  scratch.onClose(() => cluster.stop());
  const { net, first: server } = cluster;

  const { acmeRoot, registry } = await startInternet({ net, scratch, certificate, server, domain: baseDomain });
  // A step of a build has neither the machine's /etc/hosts nor its CAs, so the base images name the mirror.
  const contents = { npmCache: join(prepared, 'npm'), wheelDir: join(prepared, 'wheels') };
  const mirror = await startMirror(scratch, contents, net.gateway);
  await pushImages(registry, images, mirror.env);

  const gitea = await startGitea(await net.addHost('gitea', 50));
  scratch.onClose(() => gitea.close());
  await trust(server, gitea.caPem);
  const projects = join(prepared, 'projects');
  const repositories = {} as FrameworkStage['repositories'];
  for (const name of frameworks) {
    const repository = (repositories[name] = await gitea.createRepository(name));
    cpSync(join(projects, name), await repository.git('rev-parse', '--show-toplevel'), { recursive: true });
    await repository.push('Create the project');
  }

  const caFile = join(scratch.dir, 'acme-root.crt');
  writeFileSync(caFile, acmeRoot);
  const { netns } = await net.addHost('laptop', 3);
  return {
    cluster,
    gitea,
    repositories,
    token: await gitea.createToken('cluster'),
    projects,
    prepared,
    mirror,
    visitor: (domain) => new Browser({ netns, scratch, domain, serverIp: server.ip, caFile }),
    stop: () => scratch.close(),
  };
}
