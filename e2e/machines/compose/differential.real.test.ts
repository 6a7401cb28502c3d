// The files in cases/ run under Docker Compose and as a stack. What their containers report differs only as
// docs/reference/compose.md says.
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { parse } from 'yaml';
import { knownKeys } from '#compose/service-keys.ts';
import { unsupported } from '#compose/unsupported.ts';
import { condaProgram } from '#testing/real-parts.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { addProgramsImage, busyboxImage, compile, machineProgramsImage } from '#e2e/machines/images.ts';
import { hasControllers } from '#e2e/machines/systems.ts';

/** By the first column of the table in docs/reference/compose.md: the facts that differ, as `SERVICE: FACT`. */
const differences: Readonly<Record<string, RegExp>> = {
  'host name': /^(?!identity|named|granted).*: (hostname|variable HOSTNAME)$/,
  environment: /: variable NVIDIA_VISIBLE_DEVICES$/,
  '`/etc/resolv.conf`': /: mount \/etc\/resolv.conf$/,
  '`/tmp`': /^hardened: mount \/tmp$/,
  '`post_start`': /^prepared: file of a hook$/,
  swap: /^deployed: swap$/,
  '`oom_score_adj`': /: oom_score_adj$/,
  'the address of a name': /: address of (server|resolver)$/,
  '`ipv4_address`': /^(resolver|fixed): fixed address on the interface$/,
  'a call to the own `ipv4_address`': /^resolver: (tcp|udp) to 172.23.0.8$/,
  "Docker's API": /^watcher: (names|networks|project) of \w+$/,
  '`secrets` and `configs` without a `file`': /^variables: mount \/(text|variable|run\/secrets\/\w+)$/,
};
const secretMount = /: mount (\S*\/secrets\/\w+|\/etc\/(app\/)?keystore)$/;
const password = 'swordfish-4711';
const seen = new Set<string>();

/** By `SERVICE: FACT`. */
type Facts = Map<string, string>;

/** A way to run a compose file. */
interface Runner {
  name: string;
  /** Starts or updates the services. */
  up(project: string): string;
  /** Only until the containers exist. */
  create(project: string): string;
  /** Also removes the volumes. */
  down(project: string): string;
  label(project: string, service: string): string;
}

const compose: Runner = {
  name: 'docker',
  up: () => 'DOCKER_BUILDKIT=0 docker-compose --profile all up --detach --wait',
  create: () => 'docker-compose create',
  down: () => 'docker-compose --profile all down --volumes --timeout 0; rm -rf /srv/missing',
  label: (_, service) => `com.docker.compose.service=${service}`,
};
const deployCommand = (project: string): string =>
  `photoncloud-ctl stack deploy ${project} --profile all --build --allow-host-access`;
const stack: Runner = {
  name: 'stack',
  up: (project) => `${deployCommand(project)} --wait=${patienceMs / 1000}s`,
  create: (project) => `${deployCommand(project)} --detach`,
  down: (project) => `photoncloud-ctl stack delete ${project} --yes`,
  label: (project, service) => `photoncloud.service=${project}-${service}`,
};

let cluster: InstalledCluster;

const here = (...path: string[]): string => join(import.meta.dirname, ...path);
const caseOf = (project: string): string => readFileSync(here('cases', `${project}.yaml`), 'utf8');
const servicesOf = (project: string): Record<string, object> =>
  (parse(caseOf(project), { merge: true }) as { services: Record<string, object> }).services;

before(async () => {
  cluster = await installCluster({ name: 'differential', machines: [{}, { joins: false }] });
  const { first } = cluster;
  for (const name of ['probe', 'call', 'addresses'])
    await first.write(`/srv/probe/${name}`, readFileSync(here(`${name}.sh`)), 0o755);
  for (const name of ['udp-echo', 'peer'])
    await first.write(`/srv/probe/${name}`, await compile(here(`${name}.c`)), 0o755);
  await first.write('/usr/local/bin/docker-compose', readFileSync(condaProgram('docker-compose')), 0o755);
  await first.must('docker build -t localhost/probe:1 -f - /srv/probe', {
    input: `FROM ${busyboxImage}\nCOPY . /bin/\nENV PORT=3000\nENTRYPOINT ["/bin/probe"]\nCMD ["default"]\n`,
  });
  await first.must('docker build -t localhost/probe-with-volume:1 -', {
    input: 'FROM localhost/probe:1\nVOLUME /var/lib/db/data\n',
  });
  await addProgramsImage(first, ['/usr/bin/docker']);
  await first.must('docker build -t localhost/probe-with-docker:1 -', {
    input: `FROM localhost/probe:1\nCOPY --from=${machineProgramsImage} / /\n`,
  });
});

after(() => cluster?.stop());

/** Creates the directory of a project, with the files that the cases use. */
async function prepare(runner: Runner, project: string): Promise<void> {
  await cluster.first.write(`/srv/${runner.name}/${project}/compose.yaml`, caseOf(project));
  await inProject(
    runner,
    project,
    `printf '%s\\n' FROM_FILE=file 'QUOTED="a b" # comment' 'COMMENTED= # comment' >variables.env; echo other.key=value >labels.env
    mkdir present shown; echo text | tee present/file shown/file public private writable token
    printf '%s\\n' 'FROM localhost/probe:1' 'ARG TEXT' 'ENV BUILT=$TEXT' >present/Dockerfile
    printf 'key\\000\\377\\r\\n' >keystore; chown 1000:50 keystore
    chmod 600 private; chmod 640 keystore; chmod 666 writable`,
  );
}

function inProject(runner: Runner, project: string, line: string, version = 1): Promise<string> {
  const variables = `VERSION=${version} PASSWORD=${password} MACHINE=${cluster.first.ip} OUTSIDE=${cluster.machine(2).ip} ARCH=$(dpkg --print-architecture)`;
  const settings = `PHOTONCLOUD_CONFIG=/etc/photoncloud/config.toml PHOTONCLOUD_TIMEOUT=${patienceMs / 1000}s`;
  return cluster.first.must(`cd /srv/${runner.name}/${project}; export ${variables} ${settings}; ${line}`);
}

/** The facts that a command prints for each service, with its container in `$id`. Waits until it has printed `end=`. */
async function factsOf(runner: Runner, project: string, command: string): Promise<Facts> {
  const facts: Facts = new Map();
  for (const service of Object.keys(servicesOf(project))) {
    const line = `id=$(docker ps --all --quiet --latest --filter label=${runner.label(project, service)}); ${command}`;
    const text = await waitFor(`the report of ${service}`, async () => {
      const { stdout } = await cluster.first.run(line);
      return /^end=/m.test(stdout) && stdout;
    });
    for (const [, name, value = ''] of text.matchAll(/^([^=\n]+)=(.*?)\r?$/gm)) facts.set(`${service}: ${name}`, value);
  }
  return facts;
}

const report = 'docker logs $id';
const calls = 'docker exec $id call; echo end=';

/** The facts that differ although the documentation does not say so. */
function surprises(ofDocker: Facts, ofStack: Facts): string[] {
  return [...new Set([...ofDocker.keys(), ...ofStack.keys()])].flatMap((name) => {
    if (ofDocker.get(name) === ofStack.get(name)) return [];
    // A current runc keeps these options of /run, where secrets are.
    if (secretMount.test(name) && ofDocker.get(name) === 'ro' && ofStack.get(name) === 'ro,nosuid,nodev') return [];
    const [row] = Object.entries(differences).find(([, pattern]) => pattern.test(name)) ?? [];
    if (row === undefined) return [`${name}: ${ofDocker.get(name)} with Docker, ${ofStack.get(name)} in a stack`];
    seen.add(row);
    return [];
  });
}

/** What `observe` finds under Docker Compose, which then removes the project. */
async function underCompose(project: string, observe: (runner: Runner) => Promise<Facts>): Promise<Facts> {
  for (const runner of [compose, stack]) await prepare(runner, project);
  try {
    return await observe(compose);
  } finally {
    await inProject(compose, project, compose.down(project));
  }
}

async function compare(project: string, observe: (runner: Runner) => Promise<Facts>): Promise<Facts> {
  const ofDocker = await underCompose(project, observe);
  const ofStack = await observe(stack);
  await inProject(stack, project, stack.down(project));
  assert.deepEqual(surprises(ofDocker, ofStack), []);
  return ofDocker;
}

// Docker refuses a limit for CPU without its controller.
if (hasControllers)
  test('a container sees the same user, capabilities, limits and environment', async () => {
    const facts = await compare('containers', async (runner) => {
      await inProject(runner, 'containers', runner.up('containers'));
      const labels = `docker inspect --format '{{range $name, $value := .Config.Labels}}label {{$name}}={{$value}}{{println}}{{end}}' $id`;
      const check = `docker inspect --format 'check={{json .Config.Healthcheck}}' $id`;
      const found = await factsOf(
        runner,
        'containers',
        `${check}; ${labels} | grep -v '^label \\(com.docker.compose\\|photoncloud\\)\\.'; ${report}`,
      );
      return found.set('identity: docker exec', await cluster.first.must('docker exec named hostname'));
    });
    assert.deepEqual([facts.get('identity: user'), facts.get('limits: processes')], ['1000:1000 1000 50', '100']);
  });

test('mounts have the same content, owner and mode; the same signal stops a container, and the same data survives an update', async () => {
  const facts = await compare('data', async (runner) => {
    await inProject(runner, 'data', runner.up('data'));
    await factsOf(runner, 'data', report);
    await inProject(runner, 'data', runner.up('data'), 2);
    return factsOf(runner, 'data', report);
  });
  assert.equal(facts.get('named: kept /data'), 'version 1 on a new host USR1');
});

test('secrets and variables have the same bytes, owner and mode, and no file of the store has their values', async () => {
  const facts = await compare('secrets', async (runner) => {
    await inProject(runner, 'secrets', runner.up('secrets'));
    const bytes = `docker exec --user 0 $id sh -c 'for path in $SEE; do echo bytes $path=$(base64 $path); done'`;
    return factsOf(runner, 'secrets', `${bytes}; ${report} | tr -cd '\\n -~'`);
  });
  assert.deepEqual(
    [facts.get('files: bytes /keystore'), facts.get('variables: variable PASSWORD')],
    [btoa('key\0\xff\r\n'), password],
  );
  const filesWith = async (text: string): Promise<string> =>
    (await cluster.first.run(`grep -rl ${text} /var/lib/photoncloud-store`)).stdout;
  assert.notEqual(await filesWith('compose.env.secrets-variables'), '');
  assert.equal(await filesWith(password), '');
  assert.deepEqual(
    JSON.parse((await cluster.admin.ctl(['secret', 'list', '--stack', 'secrets', '-o', 'json'])).stdout),
    [],
  );
});

test("both ends of a call see the same addresses, also fixed ones, and Docker's API shows addresses that answer", async () => {
  const facts = await compare('addresses', async (runner) => {
    await inProject(runner, 'addresses', runner.up('addresses'));
    await factsOf(runner, 'addresses', report);
    const own = await factsOf(runner, 'addresses', 'echo address=$(docker exec $id hostname -i); echo end=');
    // The addresses themselves differ, so the containers print the names of the services instead.
    const known = Object.keys(servicesOf('addresses')).map((service) => `${service}=${own.get(`${service}: address`)}`);
    return factsOf(runner, 'addresses', `docker exec $id addresses ${known.join(' ')}; echo end=`);
  });
  const expected = {
    'caller: tcp to the address of server': 'caller',
    'caller: udp to server': 'caller',
    'caller: ping to the address of server': 'answers',
    'caller: tcp to the address of apart': 'fails',
    'fixed: tcp to 172.23.0.8': '172.23.0.9',
    'fixed: address of outside.example': '192.0.2.53',
    'watcher: call of server': 'watcher',
    'watcher: own role': 'watcher',
  };
  assert.deepEqual(Object.fromEntries(Object.keys(expected).map((name) => [name, facts.get(name)])), expected);
});

test('the same names and ports answer', async () => {
  const observe = async (runner: Runner): Promise<Facts> => {
    await inProject(runner, 'network', runner.up('network'));
    await factsOf(runner, 'network', report);
    return factsOf(runner, 'network', calls);
  };
  const answers = ['caller: call mq:5672', 'caller: call mq:5353/udp', 'caller: call apart:7000'];
  const ofDocker = await underCompose('network', observe);
  assert.deepEqual(
    answers.map((name) => ofDocker.get(name)),
    ['tcp 5672', 'udp 5353', ''],
  );
  assert.deepEqual(surprises(ofDocker, await observe(stack)), []);
});

test("the names of containers and networks answer, also at Docker's own DNS server", async () => {
  const facts = await compare('names', async (runner) => {
    await inProject(runner, 'names', runner.up('names'));
    await factsOf(runner, 'names', report);
    return factsOf(runner, 'names', calls);
  });
  assert.deepEqual(
    ['call api.names_back:7000', 'call names-worker-2:7001', 'call names-worker-3:7001', 'resolve api:7000'].map(
      (name) => facts.get(`caller: ${name}`),
    ),
    ['tcp 7000', 'tcp 7001', '', 'tcp 7000'],
  );
});

test('a container in the namespaces of another service sees and answers the same, even after an update of that service', async () => {
  const firstProcess = 'echo process 1=$(docker exec $id cat /proc/1/cmdline | xargs -0)';
  const facts = await compare('joins', async (runner) => {
    const found: Facts = new Map();
    for (const version of [1, 2]) {
      await inProject(runner, 'joins', runner.up('joins'), version);
      for (const fact of await factsOf(runner, 'joins', report)) found.set(...fact);
      for (const [name, value] of await factsOf(runner, 'joins', `${firstProcess}; ${calls}`))
        found.set(`${name} in ${version}`, value);
    }
    return found;
  });
  assert.deepEqual(
    [
      'caller: call vpn:8112 in 2',
      'named-app: call caller:7001 in 2',
      'watcher: process 1 in 2',
      'named-app: hostname',
    ].map((name) => facts.get(name)),
    ['tcp 8112', 'tcp 7001', '/bin/sh /bin/probe 2', 'named'],
  );
});

test('hooks run in the same order and see the same, and those before an update run after the old container has stopped', async () => {
  const facts = await compare('hooks', async (runner) => {
    for (const version of [1, 1, 2]) await inProject(runner, 'hooks', runner.up('hooks'), version);
    const lines = `docker exec $id sh -c 'grep -n . /data/hooks | sed s/:/=/; echo file of a hook=$(ls /tmp/hook); echo end='`;
    return factsOf(runner, 'hooks', lines);
  });
  assert.deepEqual(
    [1, 4, 6].map((line) => facts.get(`prepared: ${line}`)),
    ['plain 1 service 0 / tcp 7000', 'root 1 hook 0 /bin tcp 7000', 'plain 2 service 0 / TERM tcp 7000'],
  );
});

test('Docker gets the same requests for privileged, a raised nofile, GPUs and rules for devices', async () => {
  const fields = ['Privileged', 'Ulimits', 'DeviceRequests', 'DeviceCgroupRules'].map(
    (name) => `${name}={{with .HostConfig.${name}}}{{json .}}{{end}}{{println}}`,
  );
  const facts = await compare('requests', async (runner) => {
    await inProject(runner, 'requests', runner.create('requests'));
    return factsOf(runner, 'requests', `docker inspect --format '${fields.join('')}end=' $id`);
  });
  assert.equal(facts.get('privileged: Privileged'), 'true');
});

if (hasControllers)
  test('the cases have every key that is accepted, and show every difference of the table', () => {
    const services = readdirSync(here('cases')).flatMap((file) => Object.values(servicesOf(file.replace('.yaml', ''))));
    const used = new Set(services.flatMap(Object.keys));
    assert.deepEqual(
      [...knownKeys].filter((key) => !unsupported.has(key) && !used.has(key) && !key.startsWith('x-')),
      [],
    );
    const [, table = ''] =
      /^## What differs from Docker Compose$(.*?)^## /ms.exec(
        readFileSync(here('../../../docs/reference/compose.md'), 'utf8'),
      ) ?? [];
    const rows = [...table.matchAll(/^\| ([^|-][^|]*) \|/gm)].map(([, name]) => name);
    assert.deepEqual(new Set(rows), seen);
  });
