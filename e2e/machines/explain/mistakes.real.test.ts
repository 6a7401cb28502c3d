// Ordinary mistakes of a new user, in a pipeline that has only the token of a stack. None ends with exit code 0, and
// each names its cause.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, before, describe, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { containerOf, databaseCommands, postgres, psql, small, wait } from '#e2e/machines/databases.ts';
import { addDatabaseImages, busyboxImage } from '#e2e/machines/images.ts';

const registry = 'registry.example:5000';
const privateRegistry = 'registry.example:5001';
const image = `${registry}/web:1`;
const web = (fields = '', base = `image: ${image}, expose: [8080]`): string =>
  `services:\n  web: { ${base}, ${fields} }\n`;
const withImage = (name: string): string => web('', `image: ${name}, expose: [8080]`);
const route = (host: string): string => `x-photoncloud: { routes: [{ host: ${host} }] }`;
const database = 'x-photoncloud: { databases: [{ server: main, env: URL }] }';
const migrated = web('depends_on: { migrate: { condition: service_completed_successfully } }');

interface Mistake {
  file: string;
  cause: RegExp;
  /** A file that is deployed first, and works. */
  previous?: string;
  /** A file that is deployed afterwards, and works. */
  fixed?: string;
  /** A slow app or a new node would end it, so the command waits until its timeout. */
  mayHeal?: true;
  /** Replaces a part of the pipeline's command. */
  edit?: [RegExp, string];
}

/** By the name of the stack. */
const mistakes: Record<string, Mistake> = {
  tag: { file: withImage(`${registry}/web:l`), cause: /web:l: the registry has no such image/, fixed: web() },
  retag: { previous: web(), file: withImage(`${registry}/web:2`), cause: /web:2: the registry has no such image/ },
  host: { file: withImage('registry.exampel:5000/web:1'), cause: /the name of the registry was not found/ },
  private: { file: withImage(`${privateRegistry}/web:1`), cause: /requires a login.*registry login/s },
  unbuilt: { file: web('', 'build: .'), cause: /to fix it: .*add --build/s },
  dependency: {
    file: `${web('depends_on: [db]')}  db: { image: ${registry}/bd:1 }`,
    cause: /bd:1: the registry has no such image/,
  },
  command: { file: web('command: [serve]'), cause: /"serve": executable file not found/ },
  user: { file: web('user: app'), cause: /unable to find user app.*set user/s },
  crash: {
    previous: web(),
    file: web('command: [sh, -c, "echo no such table; exit 3"]'),
    cause: /exited with code 3.*  no such table/s,
  },
  daemon: {
    file: web(`command: [httpd, -p, "8080"], ${route('daemon.example.com')}`),
    cause: /exited with code 0.*foreground/s,
  },
  ends: { previous: web(), file: web('command: [httpd, -p, "8080"]'), cause: /exited with code 0.*foreground/s },
  port: {
    file: web(route('port.example.com'), `image: ${image}, expose: [3000]`),
    cause: /listens on port 8080, not on 3000/,
    mayHeal: true,
  },
  mapping: {
    file: web('ports: ["8082:80"]', `image: ${image}`),
    cause: /listens on port 8080, not on 80;/,
    mayHeal: true,
  },
  loopback: {
    file: web(`command: [httpd, -f, -p, "127.0.0.1:8080"], ${route('loopback.example.com')}`),
    cause: /have it listen on 0\.0\.0\.0/,
    mayHeal: true,
  },
  inward: {
    file: web('command: [httpd, -f, -p, "127.0.0.1:8080"], ports: ["8083:8080"]', `image: ${image}`),
    cause: /have it listen on 0\.0\.0\.0/,
    mayHeal: true,
  },
  check: {
    file: web('healthcheck: { test: [CMD, curl, -f, "http://localhost:8080"] }'),
    cause: /"curl": executable file not found/,
    mayHeal: true,
  },
  path: {
    file: web('healthcheck: { test: "wget -qO- http://127.0.0.1:8080/health", interval: 3s }'),
    cause: /health check .*404 Not Found/s,
    mayHeal: true,
  },
  memory: {
    file: web('command: [dd, if=/dev/zero, of=/dev/null, bs=200M], mem_limit: 16m'),
    cause: /out of memory, with a limit of 16 MiB.*mem_limit/s,
  },
  tiny: { file: web('mem_limit: 512'), cause: /at least 6 MiB/ },
  huge: { file: web('mem_limit: 512g'), cause: /512 GiB of memory/, mayHeal: true },
  migration: {
    file: `${migrated}  migrate: { image: ${image}, command: [sh, -c, "echo no such column; exit 1"] }`,
    cause: /exited with code 1.*  no such column/s,
  },
  jobtag: {
    file: `${migrated}  migrate: { image: ${registry}/web:l }`,
    cause: /web:l: the registry has no such image/,
    fixed: `${migrated}  migrate: { image: ${image}, command: ["true"] }`,
  },
  variable: { file: withImage(`"${registry}/web:\${TAG}"`), cause: /TAG: the variable is not set/ },
  required: { file: web('environment: { PASSWORD: "${PASSWORD:?}" }'), cause: /PASSWORD is required/ },
  envfile: { file: web('env_file: prod.env'), cause: /no text file prod\.env/ },
  secret: { file: `${web('secrets: [key]')}secrets: { key: { external: true } }`, cause: /secret create key/ },
  yaml: { file: `services:\n  web:\n    image: ${image}\n   expose: [8080]\n`, cause: /^compose\.yaml:4: .*not YAML/s },
  key: { file: web('enviroment: { A: b }'), cause: /did you mean environment/ },
  taken: { file: web('ports: ["8081:8080"]'), cause: /8081\/tcp is in use/ },
  eighty: { file: web('ports: ["80:8080"]'), cause: /port 80 is in use by the reverse proxy.*routes:/s },
  name: { file: web(route('shop.example.com')), cause: /shop\.example\.com is in use/ },
  privileged: { file: web('privileged: true'), cause: /privileged container.*--allow-host-access/s },
  mount: { file: web('volumes: ["/srv/data:/data"]'), cause: /\/srv\/data.*--allow-host-access/s },
  database: { file: web(database), cause: /db allow main database/ },
  stack: { file: web(), edit: [/deploy stack/, 'deploy stakc'], cause: /stakc-web: .*deployer: stack/s },
  token: { file: web(), edit: [/TOKEN=\S+/, 'TOKEN='], cause: /PHOTONCLOUD_TOKEN is not/ },
  cut: { file: web(), edit: [/(TOKEN=\S+)\S/, '$1'], cause: /expired or revoked.*PHOTONCLOUD_TOKEN/s },
  ca: { file: web(), edit: [/PHOTONCLOUD_CA_FILE=\S+/, ''], cause: /Set PHOTONCLOUD_CA_FINGERPRINT/ },
};

let cluster: InstalledCluster;

const push = (version: number): Promise<string> =>
  cluster.first.must(`docker commit --change 'ENV VERSION=${version}' "$(docker create ${busyboxImage})" ${image}
    docker push ${image}; docker rmi ${image}`);

/** Creates a token for a stack, and returns a function that deploys a compose file with it. */
async function pipelineOf(stack: string) {
  const created = await cluster.admin.ctl([
    'token',
    'create',
    '--role=deployer',
    `--stack=${stack}`,
    '--ttl=1d',
    '--output=json',
  ]);
  const { token } = JSON.parse(created.stdout) as { token: string };
  const login = `PHOTONCLOUD_URL=https://${cluster.first.ip}:8443 PHOTONCLOUD_TOKEN=${token} PHOTONCLOUD_CA_FILE=/srv/ca.pem`;
  const command = `${login} NODE_COMPILE_CACHE=~/.cache/node photoncloud-ctl stack deploy ${stack} ${wait}`;
  return (file: string, edit?: Mistake['edit']) => {
    const line = `mkdir -p ~/${stack}; cd ~/${stack}; cat >compose.yaml; ${edit ? command.replace(...edit) : command} 2>&1`;
    return cluster.first.run(line, { user: 'ci', input: file });
  };
}

async function succeeds(deployment: Promise<{ code: number; stdout: string }>): Promise<string> {
  const { code, stdout } = await deployment;
  assert.equal(code, 0, stdout);
  assert.doesNotMatch(stdout, /warning|ignored/i);
  return stdout;
}

before(async () => {
  cluster = await installCluster({ name: 'mistakes', machines: [{ roles: 'ingress' }] });
  const { first } = cluster;
  await first.write('/usr/local/bin/docker-registry', readFileSync('/usr/bin/docker-registry'), 0o755);
  await first.write(
    '/etc/docker/daemon.json',
    JSON.stringify({ 'live-restore': true, 'insecure-registries': [registry, privateRegistry] }),
  );
  await first.write('/srv/ca.pem', cluster.admin.identity.ca);
  // After a reload, Docker would use its cached /etc/hosts for up to five seconds.
  await first.must(`echo ${first.ip} registry.example >>/etc/hosts; systemctl restart docker`);
  await first.must('useradd --create-home ci');
  for (const [addr, more] of Object.entries({
    [registry]: {},
    [privateRegistry]: { auth: { htpasswd: { realm: 'private', path: '/srv/htpasswd' } } },
  })) {
    const settings = {
      version: '0.1',
      storage: { filesystem: { rootdirectory: '/srv/images' } },
      http: { addr },
      ...more,
    };
    await first.write(`/srv/${addr}.yml`, JSON.stringify(settings));
    await first.must(`systemd-run docker-registry serve /srv/${addr}.yml`);
    await waitFor(addr, () => first.must(`curl -s http://${addr}/v2/`));
  }
  await push(1);
  await addDatabaseImages([first], ['postgres']);
  await databaseCommands(cluster).ctl('db', 'create', postgres(15), 'main', ...small);
});
after(() => cluster?.stop());

test('a good deployment has no warning, and a moved tag is deployed', async () => {
  const deploy = await pipelineOf('shop');
  const file = `${web(route('shop.example.com'))}  admin: { image: ${image}, ports: ["8081:8080"] }`;
  await succeeds(deploy(file));
  await push(2);
  assert.match(await succeeds(deploy(file)), /web:1 changes from sha256:/);
  assert.equal(await cluster.first.must(`docker exec ${containerOf('shop-web')} sh -c 'echo $VERSION'`), '2\n');
});

test('after db allow, the first deployment gets a database on a shared server', async () => {
  const on = databaseCommands(cluster);
  const deploy = await pipelineOf('blog');
  await on.ctl('db', 'allow', 'main', 'blog');
  for (const seconds of [3600, 3601])
    await succeeds(deploy(web(database, `image: ${postgres(15)}, init: true, entrypoint: [sleep, "${seconds}"]`)));
  assert.equal(await on.inApp('blog-web', psql('SELECT current_user')), 'app_blog_web');
});

describe('a mistake fails the pipeline', { concurrency: 20 }, () => {
  for (const [stack, { cause, edit, file, fixed, mayHeal, previous }] of Object.entries(mistakes))
    test(stack, async () => {
      const deploy = await pipelineOf(stack);
      if (previous !== undefined) await succeeds(deploy(previous));
      const { code, stdout } = await waitFor(`the cause ${cause}`, async () => {
        const ended = await deploy(file, mayHeal ? [/--wait=\S+/, '--wait=20s'] : edit);
        return (ended.code !== 3 || !mayHeal || cause.test(ended.stdout)) && ended;
      });
      assert.ok((mayHeal ? [3] : [1, 2]).includes(code), `exit code ${code}: ${stdout}`);
      assert.match(stdout, cause);
      if (fixed !== undefined) await succeeds(deploy(fixed));
    });
});
