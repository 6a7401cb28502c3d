// Puts images into the Docker of booted machines, which reach no registry.
// For a variant, build on the machine: machine.must('docker build -t localhost/mine:1 -', { input:
// `FROM ${busyboxImage}\n…` }).
import { dockerClient } from '#agent/drivers/docker/client.ts';
import { execFile, spawn } from 'node:child_process';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { promisify } from 'node:util';
import { quote } from '#install/ssh/shell.ts';
import { type DatabaseName, databaseImages, databaseImport } from '#testing/database-images.ts';
import { ensureImages } from '#testing/images.ts';
import { ensureDocker } from '#testing/dockerd.ts';
import { ownDirectory } from '#testing/owned.ts';
import { type Machine, onAll } from './machine.ts';
import { path, type Shell } from './shell.ts';

/** Has all commands of busybox in /bin. By default it serves /www, with /healthz, on port 8080, and ends at SIGTERM. */
export const busyboxImage = 'localhost/busybox:1';

/** Creates `busyboxImage` from the machine's own busybox. */
export const addBusyboxImage = (machine: Machine): Promise<void> => importBusybox(machine, 'docker');

/** The same, for either engine. */
export async function importBusybox(machine: Shell, engine: 'docker' | 'podman'): Promise<void> {
  await machine.must(`root=$(mktemp -d); cd "$root"; chmod 755 .
    mkdir bin www; mkdir -m 1777 tmp; echo ok >www/healthz
    cp /bin/busybox bin/; chroot . /bin/busybox --install -s /bin
    tar -c . | ${engine} import --change 'CMD trap exit TERM; httpd -f -p 8080 -h /www & wait' - ${busyboxImage}
    rm -r "$root"`);
}

/** Compiles a file of C. With the default flags, the result is a static program, which runs in any image. */
export async function compile(source: string, flags: readonly string[] = ['-static']): Promise<Buffer> {
  const dir = await ownDirectory('run');
  try {
    await promisify(execFile)('musl-gcc', [...flags, '-o', join(dir, 'program'), source]);
    return await readFile(join(dir, 'program'));
  } finally {
    await rm(dir, { recursive: true });
  }
}

export const machineProgramsImage = 'localhost/machine-programs:1';

/**
 * Creates `machineProgramsImage`: `busyboxImage` with these programs of the machine and their libraries, at the same
 * paths.
 */
export async function addProgramsImage(machine: Machine, programs: readonly string[]): Promise<void> {
  const paths = programs.map(quote).join(' ');
  await machine.must(`dir=$(mktemp -d); cd "$dir"
    tar -chf files.tar ${paths} $(ldd ${paths} | grep -oP '/\\S+(?= \\(0x)' | sort -u)
    printf 'FROM ${busyboxImage}\\nADD files.tar /\\n' >Dockerfile
    docker build --quiet --tag ${machineProgramsImage} .
    rm -r "$dir"`);
}

/** Copies an image of src/testing/images.ts to the machines. This takes seconds: prefer `busyboxImage`. */
export async function loadImage(name: string, machines: readonly Machine[]): Promise<void> {
  const engine = await ensureDocker();
  try {
    await ensureImages(engine);
    const image = dockerClient({ socketPath: engine.socketPath }).getImage(name);
    await onAll(machines, async (machine) => machine.must('docker load', { input: (await image.get()) as Readable }));
  } finally {
    await engine.stop();
  }
}

/** Creates these `databaseImages` on the machines. All machines get the same image id. */
export async function addDatabaseImages(machines: readonly Machine[], names: readonly DatabaseName[]): Promise<void> {
  const [first, ...others] = machines;
  if (!first) return;
  for (const name of names) {
    const { args, input } = databaseImport(name);
    await first.must(`docker ${args.map(quote).join(' ')}`, { input }).finally(() => input.destroy());
    if (name === 'postgres')
      await first.must(`docker build --tag ${databaseImages[name]} -`, {
        input: `FROM ${databaseImages[name]}\nSTOPSIGNAL SIGINT\n`,
      });
  }
  const tags = names.map((name) => databaseImages[name]);
  await onAll(others, (machine) => {
    const [program = '', ...args] = first.commandLine(['docker', 'save', ...tags]);
    const { stdout } = spawn(program, args, { env: { PATH: path }, stdio: ['ignore', 'pipe', 'inherit'] });
    return machine.must('docker load', { input: stdout });
  });
}
