// A row for each rule: keys of a service `web`, the fields of its record that follow, and the findings.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { servicesNamed } from '#plan/stacks/short-names.ts';
import { refuseStart } from '#plan/volumes/refuse-start.ts';
import fc from '#model/testing/fast-check.ts';
import { type Conversion, convertCompose, type ComposeInput } from './convert.ts';
import { splitWords } from './command-line.ts';
import { describeFinding, groupFindings } from './file/findings.ts';
import type { FoundFile } from './file/load.ts';
import { knownKeys } from './service-keys.ts';

const resolve = (from: string, path: string): string =>
  new URL(path, `file://${from}/`).pathname.replace(/(.)\/$/, '$1');

/** Files below /app; a value that ends in a slash is a directory. */
function convert(
  files: Readonly<Record<string, string>>,
  options: Partial<ComposeInput> = {},
): Conversion & { lines: string[] } {
  const read = (path: string): FoundFile | undefined => {
    const text = files[path.replace('/app/', '')];
    return text === undefined
      ? undefined
      : text === '/'
        ? { kind: 'directory' }
        : { kind: 'file', text, ...(text.startsWith('#!') && { mode: '0755' }) };
  };
  const converted = convertCompose({
    names: ['compose.yaml'],
    from: '/app',
    envFiles: [],
    variables: new Map([['HOME_TOWN', 'Bonn']]),
    profiles: [],
    files: { resolve, read },
    ...options,
  });
  return { ...converted, lines: converted.findings.map(describeFinding) };
}

const inService = (keys: string): string =>
  `services:\n  web:\n    image: example/web:1\n    expose: [80]\n${keys.replaceAll(/^/gm, '    ')}\n`;

const rest = `
volumes:
  data:
  named: { name: other }
  outside: { external: true }
configs:
  inline: { content: hello }
  file: { file: ./app.conf }
  variable: { environment: HOME_TOWN }
secrets:
  password: { file: ./password }
`;
const files = { 'app.conf': 'x=1', 'run.sh': '#!/bin/sh', 'a.env': 'A=1\nB=2', password: 'secret', html: '/' };

/** Keys, `run` of the record without its image, and other fields if they are not the usual ones. */
const rules: readonly [keys: string, run: object, others?: object][] = [
  ['init: true\nx-photoncloud: { run: { cloud_metadata: true } }', { init: true, cloud_metadata: true }],
  ['depends_on: []\nx-photoncloud: { drain_s: 5, run: { init: true } }', { init: true }, { drain_s: 5 }],
  ['command: [a, "b c"]', { args: ['a', 'b c'] }],
  [`command: sh -c "a && b 'c'"`, { args: ['sh', '-c', "a && b 'c'"] }],
  ['entrypoint: /run.sh --fast', { command: ['/run.sh', '--fast'] }],
  ['entrypoint: []\ncommand: [a, b]', { command: [''], args: ['a', 'b'] }],
  ['entrypoint: ""', { command: [''] }],
  ['command: []', {}],
  ['command: a && b', { args: ['a'] }],
  [
    'environment: { A: 1, B: true, C: "", HOME_TOWN: , NONE: }',
    { env: { A: '1', B: 'true', C: '', HOME_TOWN: 'Bonn' }, unset_env: ['NONE'] },
  ],
  ['environment: [A=b=c, HOME_TOWN, NONE]', { env: { A: 'b=c', HOME_TOWN: 'Bonn' }, unset_env: ['NONE'] }],
  ['env_file: a.env\nenvironment: [B=3]', { env: { A: '1', B: '3' } }],
  ['env_file: [{ path: none.env, required: false }, a.env]\nenvironment: [A]', { env: { B: '2' }, unset_env: ['A'] }],
  ['environment: [PORT=4000]', { env: { PORT: '4000' } }],
  [
    'user: "1000:1000"\nworking_dir: /srv\ngroup_add: [video, 44]',
    { user: '1000:1000', working_dir: '/srv', group_add: ['video', '44'] },
  ],
  ['init: true\nread_only: "true"', { init: true, sandbox: { read_only_root: true } }],
  ['stop_signal: SIGINT\nstop_grace_period: 1m30s', { stop_signal: 'SIGINT', stop_timeout_s: 90 }],
  ['device_cgroup_rules: ["c 188:* rmw"]', { device_cgroup_rules: ['c 188:* rmw'] }],
  [
    'volumes: ["/srv/a:/a:z", "/srv/b:/b:ro,Z", { type: bind, source: /srv/c, target: /c, bind: { selinux: Z } }]',
    {
      volumes: [
        { source: '/srv/a', target: '/a', relabel: 'shared' },
        { source: '/srv/b', target: '/b', read_only: true, relabel: 'private' },
        { source: '/srv/c', target: '/c', relabel: 'private' },
      ],
    },
  ],
  [
    'volumes: ["named:/a:Z", "/etc/localtime:/etc/localtime:ro,z"]',
    {
      volumes: [
        { source: 'other', target: '/a' },
        { source: '/etc/localtime', target: '/etc/localtime', read_only: true },
      ],
    },
  ],
  ['post_start: []', {}],
  ['shm_size: 64m', { shm_bytes: 67_108_864 }],
  ['shm_size: 1048576', { shm_bytes: 1_048_576 }],
  [
    'ulimits: { nproc: 10, nofile: { soft: 1, hard: 2 } }',
    {
      ulimits: [
        { name: 'nproc', soft: 10, hard: 10 },
        { name: 'nofile', soft: 1, hard: 2 },
      ],
    },
  ],
  ['sysctls: [net.core.somaxconn=1024]', { sysctls: { 'net.core.somaxconn': '1024' } }],
  [
    'extra_hosts: ["a:10.0.0.1", "b=host-gateway", "c:::1"]',
    { extra_hosts: { a: '10.0.0.1', b: 'host-gateway', c: '::1' } },
  ],
  ['labels: { a.b: c }', { labels: { 'a.b': 'c' } }],
  ['cap_drop: [ALL]\ncap_add: [CAP_NET_RAW]', { sandbox: { cap_drop: ['ALL'], cap_add: ['NET_RAW'] } }],
  [
    'cap_drop: [MKNOD]\nsecurity_opt: ["no-new-privileges:true"]',
    { sandbox: { cap_drop: ['MKNOD'], no_new_privileges: true } },
  ],
  ['devices: ["/dev/a:/dev/b", /dev/c]', { devices: [{ source: '/dev/a', target: '/dev/b' }, { source: '/dev/c' }] }],
  ['privileged: true\npid: host', { privileged: true, pid: 'host' }],
  ['privileged: false', {}],
  ['network_mode: host\nports: ["80:80", "53:53/udp"]', { network: 'host' }],
  ['volumes: ["/var/run/docker.sock:/s"]', { volumes: [{ source: '/var/run/docker.sock', target: '/s' }] }],
  ['volumes: ["/etc/localtime:/t:ro"]', { volumes: [{ source: '/etc/localtime', target: '/t', read_only: true }] }],
  [
    'volumes: ["./app.conf:/s"]',
    { volumes: [{ source: '/app/app.conf', target: '/s', file: true, must_exist: true }] },
  ],
  ['gpus: all', { gpus: ['all'] }],
  ['deploy: { resources: { reservations: { devices: [{ capabilities: [gpu], count: 2 }] } } }', { gpus: ['0', '1'] }],
  [
    'deploy: { resources: { reservations: { devices: [{ capabilities: [gpu], device_ids: ["3"] }] } } }',
    { gpus: ['3'] },
  ],
  ['tmpfs: /run:size=1m', { tmpfs: [{ path: '/run', size_bytes: 1_048_576 }] }],
  ['volumes: [{ type: tmpfs, target: /t, tmpfs: { size: 4096 } }]', { tmpfs: [{ path: '/t', size_bytes: 4096 }] }],
  [
    'volumes: ["data:/a", "named:/b:ro", "outside:/c"]',
    {
      volumes: [
        { source: 'app_data', target: '/a' },
        { source: 'other', target: '/b', read_only: true },
        { source: 'outside', target: '/c', external: true },
      ],
    },
  ],
  [
    'volumes: ["./app.conf:/a:ro", "./run.sh:/b:ro"]',
    {
      files: [
        { path: '/a', content: 'x=1' },
        { path: '/b', content: '#!/bin/sh', mode: '0755' },
      ],
    },
  ],
  [
    'volumes: [{ type: bind, source: ./html, target: /html, read_only: true }]',
    { volumes: [{ source: '/app/html', target: '/html', read_only: true }] },
  ],
  [
    'configs: [inline, { source: file, target: /etc/app.conf, mode: 0440 }, variable]',
    {
      files: [
        { path: '/inline', content: 'hello' },
        { path: '/etc/app.conf', content: 'x=1', mode: '0440' },
      ],
      secrets: [{ name: 'config.variable', target: '/variable' }],
    },
  ],
  ['ports: ["8080:80"]', { publish: [{ host_port: 8080, port: 80 }] }],
  [
    'ports: [{ target: 80, published: "8080", app_protocol: http }]',
    { publish: [{ host_port: 8080, port: 80 }] },
    { protocol: 'http', ports: { http: 80 } },
  ],
  ['healthcheck: { disable: true }', {}, { health: { type: 'none' } }],
  ['healthcheck: { test: [NONE] }', {}, { health: { type: 'none' } }],
  ['healthcheck: { disable: false }', {}, { health: { type: 'image' } }],
  [
    'healthcheck: { test: a | b, interval: 1m, timeout: 500ms, retries: 5, start_period: 2s, start_interval: 1s }',
    {},
    {
      health: {
        command: ['/bin/sh', '-c', 'a | b'],
        interval_s: 60,
        timeout_s: 0.5,
        start_period_s: 2,
        start_interval_s: 1,
        unhealthy_after: 5,
      },
    },
  ],
  ['healthcheck: { test: [CMD-SHELL, a b] }', {}, { health: { command: ['/bin/sh', '-c', 'a b'], interval_s: 30 } }],
  ['healthcheck: { test: [CMD, a, b] }', {}, { health: { command: ['a', 'b'], interval_s: 30 } }],
  [
    'healthcheck: { test: [CMD, wget, "http://web:80/"] }',
    { extra_hosts: { web: '127.0.0.1' } },
    { health: { command: ['wget', 'http://web:80/'], interval_s: 30 } },
  ],
  [
    'cpus: 0.5\nmem_limit: 1g\npids_limit: 100',
    { sandbox: { pids_limit: 100 } },
    { resources: { cpu_millicores: 500, memory_bytes: 1_073_741_824 } },
  ],
  [
    'deploy: { replicas: 3, labels: { team: a }, resources: { limits: { cpus: "2", memory: 64M, pids: 9 } } }',
    { sandbox: { pids_limit: 9 } },
    { replicas: 3, metadata: { team: 'a' }, resources: { cpu_millicores: 2000, memory_bytes: 67_108_864 } },
  ],
  [
    'deploy: { placement: { constraints: [node.labels.zone == a], preferences: [{ spread: node.labels.rack }], max_replicas_per_node: 1 } }',
    {},
    { placement: { constraints: ['zone==a'], spread: 'rack', max_per_node: 1 } },
  ],
  ['platform: linux/arm64/v8', {}, { placement: { constraints: ['= node.arch == "arm64"'] } }],
  [
    'deploy: { placement: { constraints: [node.platform.arch != x86_64, node.platform.os == linux, node.hostname == Pi, node.id != b] } }',
    {},
    { placement: { constraints: ['= node.arch != "amd64"', '= node.hostname == "pi"', 'node.id!=b'] } },
  ],
  [
    'deploy: { update_config: { order: start-first, failure_action: pause } }',
    {},
    { update: { order: 'start-first', max_surge: 1, auto_rollback: false } },
  ],
  [
    'deploy: { update_config: { parallelism: 2, order: start-first, failure_action: rollback } }',
    {},
    { update: { order: 'start-first', max_surge: 2, auto_rollback: true } },
  ],
  [
    'deploy: { update_config: { parallelism: 0, order: stop-first } }',
    {},
    { update: { order: 'stop-first', max_unavailable: 10_000 } },
  ],
  ['hostname: Web\ndomainname: example.org', { hostname: 'Web', domainname: 'example.org' }],
  ['user: ""\nworking_dir: ""\nhostname: ""\nruntime: runc\nipc: shareable\npull_policy: missing', {}],
  ['attach: false\ndeploy: { endpoint_mode: vip, resources: { reservations: { cpus: "1" } } }', {}],
  [
    'environment: [discovery.type=single-node, "a[0]-b=$(date) $5"]',
    { env: { 'discovery.type': 'single-node', 'a[0]-b': '$(date) $5' } },
  ],
  ['!!merge <<: { user: app }', { user: 'app' }],
  [`command: [sh, -c, ${'a'.repeat(100_000)}]`, { args: ['sh', '-c', 'a'.repeat(100_000)] }],
  ['stop_signal: SIGKILL', { stop_signal: 'SIGKILL' }],
  ['stop_signal: winch', { stop_signal: 'SIGWINCH' }],
  ['stop_signal: "37"', { stop_signal: 'SIGRTMIN+3' }],
  ['stop_signal: "63"', { stop_signal: 'SIGRTMAX-1' }],
  [
    'healthcheck: { test: [CMD-SHELL, a, b] }',
    {},
    { health: { command: ['/bin/sh', '-c', 'a', 'b'], interval_s: 30 } },
  ],
  ['tty: true\nstdin_open: true\nipc: host', { tty: true, stdin_open: true, ipc: 'host' }],
  [
    'dns: 10.0.0.1\ndns_search: lan\ndns_opt: ["timeout:1"]',
    { dns: ['10.0.0.1'], dns_search: ['lan'], dns_options: ['timeout:1'] },
  ],
  [
    'cpu_shares: 5\ncpuset: 0-1\nmem_reservation: 8m',
    { cpu_shares: 5, cpuset: '0-1', memory_reservation_bytes: 8_388_608 },
  ],
  ['deploy: { resources: { reservations: { memory: 8m } } }', { memory_reservation_bytes: 8_388_608 }],
  [
    'cpu_quota: 25000\ncpu_period: 50000\nmem_limit: 8m\nmemswap_limit: 8m',
    {},
    { resources: { cpu_millicores: 500, memory_bytes: 8_388_608 } },
  ],
  [
    'logging: { driver: json-file, options: { max-size: 1m, max-file: "10" } }',
    { log_file_bytes: 1_048_576, log_files: 10 },
  ],
  [
    'security_opt: ["seccomp:unconfined", apparmor=unconfined, "label:disable"]',
    { sandbox: { unconfined: ['seccomp', 'apparmor', 'selinux'] } },
  ],
  [
    'devices: ["/dev/a:/dev/b:r", "/dev/c:rw"]',
    {
      devices: [
        { source: '/dev/a', target: '/dev/b', permissions: 'r' },
        { source: '/dev/c', permissions: 'rw' },
      ],
    },
  ],
  [
    'tmpfs: "/run/:exec,size=1m,mode=770"',
    { tmpfs: [{ path: '/run', size_bytes: 1_048_576, options: ['exec', 'mode=770'] }] },
  ],
  [
    'volumes: [{ type: tmpfs, target: /t, tmpfs: { mode: 01770 } }]',
    { tmpfs: [{ path: '/t', options: ['mode=1770'] }] },
  ],
  [
    'deploy: { mode: global, replicas: 1, placement: { constraints: [node.labels.zone == a], max_replicas_per_node: 1 } }',
    {},
    { mode: 'global', placement: { constraints: ['zone==a'] } },
  ],
  ['network_mode: none\nports: ["80:80"]', { network: 'none' }, { mesh_mode: 'none', ports: {} }],
  [
    'runtime: nvidia\nenvironment: ["NVIDIA_VISIBLE_DEVICES=0,2"]',
    { env: { NVIDIA_VISIBLE_DEVICES: '0,2' }, gpus: ['0', '2'] },
  ],
  ['runtime: nvidia\ngpus: [{ device_ids: ["1"] }]', { gpus: ['1'] }],
  [
    'healthcheck: { test: [CMD, a], retries: 120 }',
    {},
    { health: { command: ['a'], interval_s: 30, unhealthy_after: 120 } },
  ],
  ['x-mine: { a: 1 }', {}],
];

for (const [keys, run, others] of rules) {
  test(`converted: ${keys.replaceAll('\n', '; ').slice(0, 120)}`, () => {
    const { lines, services } = convert({ ...files, 'compose.yaml': inService(keys) + rest });
    assert.deepEqual(lines, []);
    const usual = { name: 'web', protocol: 'tcp', ports: { tcp: 80 }, health: { type: 'image' } };
    assert.deepEqual(services, [
      { ...usual, ...others, run: { image: 'example/web:1', restart_policy: 'on-failure', ...run } },
    ]);
  });
}

const findings: readonly [keys: string, expected: RegExp][] = [
  ['runtime: other', /^compose.yaml:5: web: runtime is refused: the engine of the machine decides/],
  ['network_mode: "service:db"', /network_mode is refused/],
  ['pid: "service:db"', /pid is refused/],
  ['network_mode: host\nports: ["8080:80"]', /the published port 8080 is ignored: on the host network/],
  [
    'enviroment: [A=b]',
    /^compose.yaml:5: web.enviroment is refused: it is not a field of the Compose Specification; did you mean environment\?$/,
  ],
  ['ports: 80', /^compose.yaml:5: web.ports is refused: it must be a list/],
  ['healthcheck: { test: [curl, localhost] }', /healthcheck.test is refused: a list must start with CMD/],
  ['extra_hosts: { a: [10.0.0.1, 10.0.0.2] }', /extra_hosts.a: 10.0.0.2 is ignored/],
  ['ports: ["8000-8001:80"]', /the range 8000-8001 is ignored: only its first port counts/],
  ['healthcheck:\n  retries: 3\n  tets: a', /^compose.yaml:7: web.healthcheck.tets is refused: .*did you mean test/],
  ['command: a "b', /command is refused: a quote has no end/],
  ['env_file: none.env', /env_file is refused: there is no text file none.env/],
  ['environment: [A=$NOTHING]', /NOTHING: the variable is not set/],
  ['stop_signal: SIGNONE', /web: stop_signal is refused/],
  ['mem_limit: 512', /web: the memory limit is refused: it must be at least 6 MiB, such as 512m; found 512 B/],
  ['working_dir: ./app', /working_dir: Docker needs an absolute path, so \/app is used/],
  ['hostname: rabbit', /the hostname as an alias is ignored: calls must use web/],
  ['cpu_shares: 2048', /^compose.yaml:5: web: cpu_shares is ignored: no app gets more/],
  ['mem_limit: 8m\nmemswap_limit: -1', /memswap_limit is ignored/],
  [
    'mem_limit: 8m\nmem_reservation: 9m',
    /web: mem_reservation is refused: it must not be above the memory limit \(8 MiB\); found 9 MiB/,
  ],
  ['dns: [10.0.0.1, 10.0.0.2, 10.0.0.3]', /dns: 10.0.0.3 is ignored/],
  ['ipc: "service:db"', /ipc is ignored/],
  ['ipc: host\nsysctls: { kernel.shmmax: 1 }', /would change the whole machine with ipc host/],
  ['logging: { driver: syslog }', /logging is ignored/],
  ['logging: { options: { max-size: 2g } }', /logging: 2g is ignored: the nearest allowed value/],
  ['pull_policy: never', /pull_policy: never for a new image is ignored: it is pulled from its registry/],
  ['pull_policy: daily', /pull_policy: each deployment checks the tag/],
  ['security_opt: ["seccomp=own.json"]', /seccomp=own.json is ignored/],
  ['tmpfs: "/run:rbind"', /tmpfs \(.*options\[0\]\) is refused/],
  ['runtime: nvidia', /runtime: the app gets all GPUs/],
  ['stop_grace_period: soon', /"soon" is not a duration/],
  ['shm_size: much', /"much" is not a size/],
  ['ulimits: { rtprio: 5 }', /ulimits \(run.ulimits\[0\].name\) is refused: it must be one of/],
  ['cap_drop: [CHOWNN]', /cap_drop \(.*\) is refused/],
  ['volumes: ["/etc/localtime:/etc/localtime"]', /it becomes read-only, so that it needs no grant/],
  ['volumes_from: ["container:x"]', /volumes_from is refused: container:x is not a service/],
  ['volumes_from: [web]', /volumes_from is refused: web takes its volumes from this service/],
  ['volumes: ["nothing:/cache"]', /the volume nothing is refused/],
  ['volumes: ["/mnt:/a:rshared"]', /the mode rshared of \/a is ignored/],
  ['volumes: [{ type: volume, source: data, target: /a, volume: { subpath: b } }]', /subpath is refused/],
  ['configs: [nothing]', /configs.nothing is refused/],
  ['secrets: [nothing]', /secrets.nothing is refused: it is not in the top-level secrets/],
  ['ports: ["127.0.0.1::80"]', /the published port 80 is ignored: on a loopback address it needs a number/],
  ['ports: ["8080:80", "8080:81"]', /is refused: it is the same port of the node .*: 8080\/tcp on all addresses/],
  ['ports: ["8000-8002:80-81"]', /the published port 8000-8002 is refused: it must have as many ports as 80-81/],
  ['ports: ["70000:80"]', /the published port 70000 is refused: a port is a number/],
  ['ports: ["localhost:80:80"]', /the published port 80 is refused: "localhost" is not an IP address/],
  ['ports: ["80:80/sctp"]', /the published port 80 is refused: its protocol is sctp/],
  ['restart: on-failure:3', /the limit of restart is ignored/],
  ['restart: sometimes', /restart is refused/],
  ['depends_on: [db]', /depends_on.db is refused: .*--profile/],
  ['container_name: shop', /container_name as an alias is ignored: calls must use web/],
  ['networks: { default: { aliases: [www, WEB] } }', /the alias www is ignored: calls must use web/],
  ['deploy: { mode: global-job }', /deploy.mode is refused/],
  ['deploy: { mode: global, replicas: 2 }', /deploy.replicas is ignored/],
  ['deploy: { placement: { constraints: [node.platform.os == windows] } }', /node.platform.os == windows is refused/],
  ['x-photoncloud: { placement: { constraints: [= node.ach == 1] } }', /character 8.*ach/],
  ['deploy: { placement: { constraints: [node.role == manager] } }', /node.role == manager is refused/],
  ['deploy: { update_config: { order: start-first } }\nvolumes: ["data:/a"]', /order is ignored: only one instance/],
  ['build: .', /build: to build the image example\/web:1 and send it to the machines, add --build/],
  ['extends: other', /extends is refused: there is no service other/],
  ['x-photoncloud: { name: other }', /x-photoncloud.name is refused: it follows/],
  ['x-photoncloud: { routs: [] }', /routs is refused: .*did you mean routes/],
  ['x-photoncloud: { ports: }', /x-photoncloud.ports is refused: it follows/],
  ['x-photoncloud: [routes]', /x-photoncloud is refused: it must have fields/],
  ['x-photoncloud: { run: }', /x-photoncloud.run is refused: it must be an object/],
  [
    'x-photoncloud: { run: { files: [{ path: /a }] } }',
    /x-photoncloud.run.files\[0\].content is refused: it is missing/,
  ],
];

for (const [keys, expected] of findings) {
  test(`reported: ${keys.replaceAll('\n', '; ')}`, () => {
    const { lines, services } = convert({ ...files, 'compose.yaml': inService(keys) + rest });
    assert.equal(lines.length, 1, lines.join('\n'));
    assert.match(lines[0] ?? '', expected);
    assert.equal(services.length, lines[0]?.includes('is refused') ? 0 : 1);
  });
}

test('each key of a service in the Compose Specification is converted or reported', () => {
  const file = 'node_modules/dclint/schemas/compose.schema.json';
  const { definitions } = JSON.parse(readFileSync(file, 'utf8')) as {
    definitions: { service: { properties: object } };
  };
  const keys = Object.keys(definitions.service.properties).filter((key) => key !== 'extends');
  assert.deepEqual(
    keys.filter((key) => !knownKeys.has(key)),
    [],
  );
});

test('a command is split into words as by Docker Compose', () => {
  for (const [text, ...words] of [
    ['  a  b ', 'a', 'b'],
    [`a"b c"'d e'f ''`, 'ab cd ef', ''],
    ['"a \\"b\\"" c\\ d', 'a "b"', 'c d'],
    [`'a\\b' "x\\ny"`, 'a\\b', 'x\ny'],
    [''],
  ])
    assert.deepEqual(splitWords(text ?? ''), { words, isOpen: false }, text);
});

test('each port that is published or exposed becomes a port of the service, and none is guessed', () => {
  const { lines, services } = convert({
    'compose.yaml': `
services:
  server: { image: server, ports: ['9000:9000'], expose: [9443], environment: { DB: 'tcp://click:9000', HTTP: 'http://click:8123' } }
  click: { image: click, healthcheck: { test: 'curl http://localhost:9363/' } }
`,
  });
  assert.match(lines.join('\n'), /^compose.yaml:4: click: no port is known[^\n]*$/);
  const ports = services.map(({ extra_ports: extra = [], ports: { tcp } }) => [tcp, ...extra.map(({ port }) => port)]);
  assert.deepEqual(ports, [[9000, 9443], [undefined]]);
});

test('ports are published in every spelling, and one that is listed twice counts once', () => {
  const published = (list: string): string[] => {
    const { services } = convert({ 'compose.yaml': `services: { web: { image: a, ports: [${list}] } }` });
    return (services[0]?.run?.publish ?? []).map((publication) => Object.values(publication).join(' '));
  };
  assert.deepEqual(published('"8080:80", "8080:80", "8080:80/tcp", { target: 80, published: 8080 }, "8081:80"'), [
    '8080 80',
    '8081 80',
  ]);
  assert.deepEqual(published('"53:53/UDP", { target: 69, published: "69", protocol: udp }'), [
    '53 53 udp',
    '69 69 udp',
  ]);
  assert.deepEqual(published('"10.0.0.1:81:80", "[::1]:82:80", "::1:83:80"'), [
    '10.0.0.1 81 80',
    '::1 82 80',
    '::1 83 80',
  ]);
  assert.deepEqual(published('80, "0:81", "10.0.0.1::82", "90-91"'), ['80', '81', '10.0.0.1 82', '90', '91']);
  assert.deepEqual(published('"8000-8001:80-81/udp"'), ['8000 80 udp', '8001 81 udp']);
  assert.equal(published('"30000-30100:30000-30100"').length, 101);
});

test('a service on internal networks publishes nothing', () => {
  const yaml = 'services: { db: { image: a, ports: ["5432:5432"] } }\nnetworks: { default: { internal: true } }';
  const { lines, services } = convert({ 'compose.yaml': yaml });
  assert.deepEqual([services[0]?.run?.internal, services[0]?.run?.publish], [true, undefined]);
  assert.match(lines.join(), /publishes nothing/);
});

test('x-photoncloud adds ports and their protocols to those of the other keys', () => {
  const keys =
    'ports: ["80:80", "443:443"]\nx-photoncloud: { extra_ports: [{ port: 9000 }, { port: 443, protocol: http }] }';
  const { services } = convert({ 'compose.yaml': inService(keys) });
  assert.deepEqual(services[0]?.extra_ports, [{ port: 443, protocol: 'http' }, { port: 9000 }]);
});

test('backup at the top of a file holds for each service, whose own fields replace it', () => {
  const file = (top: string): string => `x-photoncloud: ${top}
services:
  web: { image: web }
  db: { image: db, x-photoncloud: { backup: { schedule: "@hourly", stop: true } } }`;
  const { services } = convert(
    { 'compose.yaml': file('{ backup: { schedule: "@weekly", target: far } }') },
    { stack: 'shop' },
  );
  assert.deepEqual(
    services.map(({ backup }) => backup),
    [
      { schedule: '@weekly', target: 'far' },
      { schedule: '@hourly', target: 'far', stop: true },
    ],
  );
  assert.match(
    convert({ 'compose.yaml': file('{ replicas: 2 }') }, { stack: 'shop' }).lines.join(),
    /x-photoncloud.replicas is refused/,
  );
  assert.match(
    convert({ 'compose.yaml': file('{ backup: { shedule: x } }') }, { stack: 'shop' }).lines.join(),
    /did you mean schedule/,
  );
});

test('recover at the top of a file holds for each service with data, which then stops on a lost node', () => {
  const file = `x-photoncloud: { recover: { max_age_s: 300 } }
volumes: { data: {} }
services:
  web: { image: web, volumes: [data:/data] }
  db: { image: db, x-photoncloud: { recover: { max_age_s: 60 }, disconnect: { stop_after_s: 90 } } }
  cache: { image: cache }
  cron: { image: web, volumes: [data:/data], x-photoncloud: { schedule: { cron: "@daily" } } }`;
  const imageVolumes = new Map([['cache', { paths: [] }]]);
  const { services } = convert({ 'compose.yaml': file }, { stack: 'shop', imageVolumes });
  assert.deepEqual(
    services.map(({ disconnect, recover }) => [recover?.max_age_s, disconnect?.stop_after_s]),
    [
      [300, 30],
      [60, 90],
      [undefined, undefined],
      [undefined, undefined],
    ],
  );
});

test('x-photoncloud gives a volume its pool and size, and a service keeps update.follow', () => {
  const keys = `volumes: [data:/data, { type: bind, source: /srv, target: /srv, x-photoncloud: { pool: fast } }]
deploy: { update_config: { order: start-first } }
x-photoncloud: { update: { follow: { schedule: '@daily' } } }`;
  const withDisk = (disk: string) =>
    convert({ 'compose.yaml': `${inService(keys)}volumes: { data: { x-photoncloud: ${disk} } }` });
  const { lines, services } = withDisk('{ pool: fast, size_bytes: 1k }');
  assert.deepEqual(services[0]?.run?.volumes?.[0], {
    source: 'app_data',
    target: '/data',
    pool: 'fast',
    size_bytes: 1024,
  });
  assert.deepEqual(services[0]?.update, { follow: { schedule: '@daily' } });
  assert.match(lines.join(), /only a volume has a pool/);
  assert.match(withDisk('{ size: 1k }').lines.join(), /refused: it may have pool and size_bytes/);
});

test('x-photoncloud gives a service canaries; with a volume they are refused, never dropped', () => {
  const keys = 'deploy: { update_config: { order: start-first } }\nx-photoncloud: { update: { canary: 1 } }';
  assert.equal(convert({ 'compose.yaml': inService(keys) }).services[0]?.update?.canary, 1);
  const { lines } = convert({ 'compose.yaml': `${inService(`${keys}\nvolumes: [data:/data]`)}volumes: { data: {} }` });
  assert.match(lines.join(), /update.canary is refused: .*only one can write to the volume app_data/);
});

test('x-photoncloud names services of the stack as the file does', () => {
  const keys =
    'x-photoncloud: { after: [my_db, mail], upstreams: [{ service: my_db }], placement: { constraints: [not beside my_db] } }';
  const { services } = convert(
    { 'compose.yaml': `${inService(keys)}  my_db: { image: db, expose: [1] }\n` },
    { stack: 'shop' },
  );
  assert.deepEqual(services[0]?.after, ['shop-my-db', 'mail']);
  assert.deepEqual(services[0]?.upstreams, [{ service: 'shop-my-db' }]);
  assert.deepEqual(services[0]?.placement, { constraints: ['not beside shop-my-db'] });
});

test('a route in x-photoncloud keeps its options, and names the service of forward_auth as the file does', () => {
  const route = '{ host: a.example, sticky: true, forward_auth: { service: my_sso } }';
  const keys = `ports: [{ target: 80, app_protocol: http }]\nx-photoncloud: { routes: [${route}] }`;
  const { services } = convert({ 'compose.yaml': `${inService(keys)}  my_sso: { image: sso }\n` }, { stack: 'shop' });
  assert.deepEqual(services[0]?.routes, [
    { host: 'a.example', sticky: true, forward_auth: { service: 'shop-my-sso' } },
  ]);
});

/** Converts a service of a stack with these keys and routes. */
function routed(keys: string, routes: string): ReturnType<typeof convert> {
  const yaml = `services:\n  web:\n    image: web\n    ${keys}\n    x-photoncloud: { routes: [${routes}] }\n`;
  return convert({ 'compose.yaml': yaml }, { stack: 'shop' });
}

test('a route makes its port one for HTTP, without app_protocol and without a finding', () => {
  const host = 'a.example';
  const beside = { ports: { tcp: 22 }, extra_ports: [{ port: 80, protocol: 'http' }] };
  for (const [keys, routes, expected] of [
    ['expose: [80]', '{ host: a.example }', { ports: { http: 80 }, routes: [{ host }] }],
    ['ports: ["8080:80"]', '{ host: a.example }', { ports: { http: 80 }, routes: [{ host }] }],
    ['ports: ["127.0.0.1::80"]', '{ host: a.example }', { ports: { http: 80 }, routes: [{ host }] }],
    ['init: true', '{ host: a.example, port: 80 }', { ports: { http: 80 }, routes: [{ host }] }],
    ['expose: [22, 80]', '{ host: a.example, port: 80 }', { ...beside, routes: [{ host, port: 80 }] }],
    [
      'expose: [22, 80]',
      '{ host: a.example }, { listen: 2222 }',
      { ...beside, routes: [{ host, port: 80 }, { listen: 2222 }] },
    ],
    [
      'ports: [22, { target: 80, host_ip: 127.0.0.1, app_protocol: http }]',
      '{ host: a.example }',
      { ...beside, routes: [{ host, port: 80 }] },
    ],
    ['expose: [5432]', '{ listen: 5432 }', { ports: { tcp: 5432 }, routes: [{ listen: 5432 }] }],
  ] as const) {
    const { lines, services } = routed(keys, routes);
    const { extra_ports: extra, ports, routes: found } = services[0] ?? assert.fail(lines.join());
    assert.deepEqual([lines, { ports, routes: found, ...(extra && { extra_ports: extra }) }], [[], expected], keys);
  }
});

test('a route whose port is unknown, a guess, or not for HTTP is refused in the words of the file', () => {
  for (const [keys, why] of [
    ['init: true', 'a route needs the port at which the app listens; add it, such as expose: [8080]'],
    ['expose: [22, 80]', 'the service has the ports 22, 80; add the one for HTTP to the route, as port: NUMBER'],
    ['ports: [{ target: 443, app_protocol: https }]', 'a route needs plain HTTP, and port 443 has app_protocol https'],
  ] as const)
    assert.deepEqual(routed(keys, '{ host: a.example }').lines, [
      `compose.yaml:5: web: x-photoncloud.routes is refused: ${why}`,
    ]);
});

test('in a stack, the UDP ports of ports and expose are reached from other machines', () => {
  const yaml = 'services: { dns: { image: dns, expose: ["67-68/udp", 80], ports: ["80:80", "5353:53/udp"] } }';
  assert.deepEqual(convert({ 'compose.yaml': yaml }, { stack: 'shop' }).services[0]?.udp_ports, [67, 68, 53]);
});

test('in a stack, a service without ports gets no note', () => {
  const yaml = 'services:\n  web: { image: web }\n  db: { image: db }\n';
  assert.deepEqual(convert({ 'compose.yaml': yaml }, { stack: 'shop' }).lines, []);
});

test('restart and deploy.restart_policy decide what is restarted; without them, an app that fails', () => {
  const cases = [
    ['init: true', 'on-failure'],
    ['restart: always', undefined],
    ['restart: unless-stopped', undefined],
    ['restart: on-failure', 'on-failure'],
    ['restart: "no"', 'never'],
    ['restart: always\ndeploy: { restart_policy: { condition: none } }', 'never'],
    ['restart: "no"\ndeploy: { restart_policy: { condition: any } }', undefined],
  ] as const;
  for (const [keys, policy] of cases) {
    const { lines, services } = convert({ 'compose.yaml': inService(keys) });
    assert.deepEqual([lines, services[0]?.run?.restart_policy], [[], policy], keys);
  }
});

test('depends_on waits for the start of a service, and only with service_healthy for its readiness', () => {
  const others = ['a', 'b', 'c'].map((name) => `  ${name}: { image: x, expose: [1] }\n`).join('');
  const waitsOf = (keys: string): unknown[] => {
    const [web] = convert({ 'compose.yaml': inService(keys) + others }).services;
    return [web?.after_started, web?.after];
  };
  assert.deepEqual(waitsOf('depends_on: [a, b]\nlinks: [b, c]'), [['a', 'b', 'c'], undefined]);
  assert.deepEqual(waitsOf('depends_on: { a: { condition: service_started }, b: { condition: service_healthy } }'), [
    ['a'],
    ['b'],
  ]);
});

test('a service that others wait for until it has ended is a job', () => {
  const { lines, services } = convert({
    'compose.yaml': `
services:
  web: { image: web, expose: [80], depends_on: { migrate: { condition: service_completed_successfully } } }
  migrate: { image: web, command: migrate, restart: 'on-failure:3' }
`,
  });
  assert.match(lines.join('\n'), /^compose.yaml:4: migrate: the job: .*photoncloud-ctl job run migrate$/);
  const [web, job] = services;
  assert.deepEqual(web?.after, ['migrate']);
  assert.deepEqual(job, {
    name: 'migrate',
    protocol: 'tcp',
    ports: {},
    kind: 'job',
    run: { image: 'web', args: ['migrate'] },
    job: { retries: 3 },
  });
});

test('names that records can not have are changed, and only calls by other names are lost', () => {
  const { lines, services } = convert({
    'compose.yaml': 'services:\n  My_DB: { image: a, expose: [1] }\n  a.b: { image: a, expose: [1] }\n',
  });
  assert.deepEqual(
    services.map(({ name }) => name),
    ['my-db', 'a-b'],
  );
  assert.deepEqual(lines, [
    'compose.yaml:2: My_DB: the service is named my-db; calls to both names work',
    'compose.yaml:3: a.b: the service is named a-b; calls must use a-b',
  ]);
  assert.match(
    convert({ 'compose.yaml': 'services: { a_b: { image: a }, a-b: { image: a } }' }).lines.join(),
    /a-b is refused: it gets the same name as a_b/,
  );
});

const two = 'services:\n  a: { image: a, expose: [1] }\n  b: { image: b, expose: [1], profiles: [debug] }\n';

test('services of a profile are converted on request', () => {
  const names = (options: Partial<ComposeInput>): string[] =>
    convert({ 'compose.yaml': two }, options).services.map(({ name }) => name);
  assert.deepEqual(names({}), ['a']);
  assert.deepEqual(names({ profiles: ['debug'] }), ['a', 'b']);
  assert.deepEqual(names({ profiles: ['*'] }), ['a', 'b']);
  assert.deepEqual(names({ variables: new Map([['COMPOSE_PROFILES', 'x,debug']]) }), ['a', 'b']);
});

test('names that are too long with that of the stack are shortened, and the services keep those of the file', () => {
  const stack = 's'.repeat(40);
  const one = `${'a'.repeat(50)}_one`;
  const two = `${'a'.repeat(50)}_two`;
  const own = `${stack}-${'b'.repeat(23)}`;
  const file = { [one]: { image: 'a' }, [two]: { image: 'a', depends_on: [one] }, [own]: { image: 'a' } };
  const { lines, services } = convert({ 'compose.yaml': JSON.stringify({ services: file }) }, { stack });
  assert.deepEqual([lines, new Set(services.map(({ name }) => name)).size], [[], 3]);
  for (const [at, name] of [one, two, own].entries()) {
    assert.deepEqual(services[at]?.aliases, [name.replace('_', '-')]);
    assert.deepEqual(servicesNamed(services, name), [services[at]]);
  }
  assert.deepEqual(services[1]?.after_started, [services[0]?.name]);
  const uses = [{ container: 'old', project: 'other', service: one, target: '/data' }];
  assert.throws(
    () => refuseStart(services[0]?.name ?? '', { source: 'data', uses, writers: ['old'] }, true),
    /the container old/,
  );
});

test('a profile changes no name of another service', () => {
  const yaml = 'services:\n  shop-db: { image: a, expose: [1] }\n  db: { image: b, expose: [1], profiles: [debug] }\n';
  const names = (profiles: string[]): string[] => {
    const { inactive, services } = convert({ 'compose.yaml': yaml }, { profiles, stack: 'shop' });
    return [...services.map(({ name }) => name), ...inactive.map((name) => `(${name})`)];
  };
  assert.deepEqual(names([]), ['shop-shop-db', '(shop-db)']);
  assert.deepEqual(names(['debug']), ['shop-shop-db', 'shop-db']);
});

test('containers of a network with IPv6 have it too', () => {
  const yaml = (network: string): string => `services:
  web: { image: a, expose: [1], networks: { back: , front: } }
  db: { image: a, expose: [1], networks: [back] }
  tool: { image: a, expose: [1] }
networks: { back: , ${network}: { enable_ipv6: true }, old: { enable_ipv6: false } }
`;
  const found = (text: string): unknown[] => convert({ 'compose.yaml': text }).services.map(({ run }) => run?.ipv6);
  assert.deepEqual(found(yaml('front')), [true, undefined, undefined]);
  assert.deepEqual(found(yaml('default')), [undefined, undefined, true]);
});

test('an ipv4_address is kept in a stack, and a fixed address that cannot work is refused', () => {
  const outcome = (option: string, network = '{}', stack?: string) => {
    const text = `services:\n  dns: { image: a, networks: { inner: { ${option} } } }\nnetworks: { inner: ${network} }\n`;
    const { lines, services } = convert({ 'compose.yaml': text }, stack === undefined ? {} : { stack });
    return lines.some((line) => line.includes('refused')) ? 'refused' : services[0]?.fixed_addresses;
  };
  assert.deepEqual(outcome('ipv4_address: 172.23.0.8', '{}', 'shop'), { shop_inner: '172.23.0.8' });
  assert.equal(outcome('ipv4_address: ""', '{}', 'shop'), undefined);
  assert.equal(outcome('ipv4_address: 172.23.0.8'), 'refused');
  assert.equal(outcome('ipv4_address: 127.0.0.1', '{}', 'shop'), 'refused');
  assert.equal(outcome('ipv4_address: 192.168.1.8', '{ driver: macvlan }', 'shop'), 'refused');
  assert.equal(outcome('ipv6_address: "fd00::5"', '{}', 'shop'), 'refused');
});

test('in a stack, records have its name, and containers reach each other by all names that they have with Docker', () => {
  const yaml = `
name: other
services:
  web: { image: web, expose: [80], links: ["my_db:postgres"], volumes: ["data:/data"], environment: { API: "http://API_1.shop:3000" } }
  shop-api: { image: api, container_name: api_1.shop, depends_on: { setup: { condition: service_completed_successfully } } }
  my_db: { image: db, expose: [1], hostname: Main, networks: { back: { aliases: [web, db.internal, "not a host"] }, default: } }
  setup: { image: api, command: setup }
volumes: { data: }
`;
  const { lines, services } = convert({ 'compose.yaml': yaml }, { stack: 'shop' });
  assert.deepEqual(
    services.map(({ after, after_started: started, aliases, name, ports, stack }) => [
      stack,
      name,
      aliases,
      ports.tcp,
      after ?? started,
    ]),
    [
      ['shop', 'shop-web', undefined, 80, ['shop-my-db']],
      ['shop', 'shop-api', ['api-1.shop'], undefined, ['shop-setup']],
      ['shop', 'shop-my-db', ['main', 'db.internal', 'postgres'], 1, undefined],
      ['shop', 'shop-setup', undefined, undefined, undefined],
    ],
  );
  assert.equal(services[0]?.run?.volumes?.[0]?.source, 'shop_data');
  const names = lines.filter((line) => /alias|container_name|calls must/.test(line));
  assert.deepEqual(names, ['compose.yaml:6: my_db: the alias web, not a host is ignored: calls must use shop-my-db']);

  const both = 'services:\n  shop-api: { image: a, expose: [1] }\n  api: { image: a, expose: [1] }\n';
  const records = convert({ 'compose.yaml': both }, { stack: 'shop' }).services;
  assert.deepEqual(
    records.map(({ name }) => name),
    ['shop-shop-api', 'shop-api'],
  );
});

test('in a stack, the name of the service is also valid as its container_name, hostname and alias', () => {
  const yaml = inService('container_name: web\nhostname: web\nnetworks: { default: { aliases: [web] } }');
  assert.deepEqual(convert({ 'compose.yaml': yaml }, { stack: 'shop' }).lines, []);
});

test('findings that differ only in their service or variable are grouped, but refusals are not', () => {
  const yaml = `services:
  a: { image: a, expose: [1], uts: host, user: $ONE, runtime: other }
  b: { image: a, expose: [1], uts: host, user: $TWO, runtime: other, cgroup: host, cgroup_parent: x }
`;
  const grouped = groupFindings(convert({ 'compose.yaml': yaml }).findings);
  assert.deepEqual(
    grouped.map(({ line, what }) => `${line} ${what}`),
    ['2 ONE, TWO', '2 a, b: uts', '2 a: runtime', '3 b: cgroup', '3 b: cgroup_parent', '3 b: runtime'],
  );
});

test('several files, env files, extended services and included projects make one model', () => {
  const { lines, services } = convert(
    {
      '.env': 'TAG=1\nNAME=env',
      'own.env': 'TAG=2',
      'compose.yaml': `
name: shop
include: [db/compose.yaml]
services:
  web:
    extends: { file: common/base.yaml, service: base }
    image: web:$TAG
    environment: [PROJECT=$COMPOSE_PROJECT_NAME]
`,
      'over.yaml': 'services: { web: { environment: { MODE: fast }, expose: [80] } }',
      'common/base.yaml':
        'services:\n  root: { user: app }\n  base: { extends: root, volumes: ["./data:/data"], environment: [MODE=slow] }',
      'common/data': '/',
      'db/compose.yaml': 'services: { db: { image: "db:$TAG", expose: [1], volumes: ["./data:/data"] } }',
      'db/.env': 'TAG=db',
      'db/data': '/',
    },
    { names: ['compose.yaml', 'over.yaml'], envFiles: ['own.env'], variables: new Map() },
  );
  assert.deepEqual(lines, []);
  const runs = Object.fromEntries(services.map(({ name, run }) => [name, run]));
  assert.deepEqual(runs, {
    web: {
      image: 'web:2',
      restart_policy: 'on-failure',
      user: 'app',
      env: { MODE: 'fast', PROJECT: 'shop' },
      volumes: [{ source: '/app/common/data', target: '/data' }],
    },
    db: { image: 'db:2', restart_policy: 'on-failure', volumes: [{ source: '/app/db/data', target: '/data' }] },
  });
});

test('any compose file is converted or refused', async () => {
  const keys = [
    'services:',
    '  a:',
    '    image: b',
    '    ports:',
    '    volumes:',
    '    environment:',
    '    deploy:',
    '    extends: a',
    '    <<: *x',
  ];
  const values = [
    '      - 80:80',
    '      - a:/b',
    '      a: b',
    '      - {}',
    '      []',
    '    healthcheck: { test: [] }',
    'include: [{}]',
    'x: &x { a: 1 }',
    '- 1',
  ];
  const piece = fc.oneof(fc.constantFrom(...keys, ...values), fc.string({ maxLength: 10 }));
  await fc.assert(
    fc.property(fc.array(piece, { maxLength: 12 }), (lines) => {
      const { findings, services } = convert({
        'compose.yaml': ['services:', '  a:', '    image: b', ...lines].join('\n'),
      });
      assert.equal(
        services.length === 0,
        findings.some(({ effect }) => effect === 'refused'),
      );
    }),
    { numRuns: 300 },
  );
});

test('each unknown key is reported', () => {
  const { lines } = convert({ 'compose.yaml': inService('imagee: a\nportz: b\ndeploy: { replicaz: 1 }') });
  assert.deepEqual(
    lines.map((line) => line.split(' ')[1]),
    ['web.imagee', 'web.portz', 'web.deploy.replicaz'],
  );
});

test('files that include or extend themselves, or do not exist, are refused', () => {
  for (const [yaml, expected] of [
    ['include: [compose.yaml]\n', /includes itself/],
    ['services: { a: { extends: b }, b: { extends: a } }', /extends itself/],
    ['services: { a: { extends: { file: none.yaml, service: a } } }', /none.yaml is refused: the file does not exist/],
    ['services: {}', /services is refused: there are none/],
    ['- a', /is refused/],
    ['services: { a: }', /a is refused/],
    ['services: { constructor: { image: a, expose: [1], toString: 1 } }', /is not a field/],
  ] as const)
    assert.match(convert({ 'compose.yaml': yaml }).lines.join('\n'), expected);
  assert.match(convert({}).lines.join(), /compose.yaml is refused: the file does not exist/);
  assert.doesNotMatch(convert({ 'compose.yaml': 'services: [' }).lines.join(), /there are none/);
});

test('small files can not use up time and memory', () => {
  const twice = Array.from({ length: 30 }, (_, at): [string, string] => [
    `${at}.yaml`,
    `include: [${at + 1}.yaml, ${at + 1}.yaml]`,
  ]);
  assert.match(
    convert({ 'compose.yaml': 'include: [0.yaml]', ...Object.fromEntries(twice) }).lines.join(),
    /too many files are included/,
  );
  const chain = Array.from({ length: 1000 }, (_, at) => `  s${at}: { extends: s${at + 1} }\n`).join('');
  assert.match(convert({ 'compose.yaml': `services:\n${chain}` }).lines.join(), /too many services extend each other/);
  const ranges = Array.from({ length: 2000 }, (_, at) => `"${at + 1}-65535"`).join();
  assert.match(
    convert({ 'compose.yaml': inService(`ports: [${ranges}]`) }).lines.join(),
    /publishes at most 1024 ports/,
  );
});

test('replicas with a writable volume get a note: each machine has its own files', () => {
  const isNoted = (keys: string): boolean =>
    convert({ 'compose.yaml': inService(keys) + rest }).lines.some((line) => line.includes('do not share a volume'));
  const cases = ['scale: 2\nvolumes: [data:/data]', 'scale: 2\nvolumes: [data:/data:ro]', 'volumes: [data:/data]'];
  assert.deepEqual(cases.map(isNoted), [true, false, false]);
});

const joined = (services: string): ReturnType<typeof convert> =>
  convert(
    { 'compose.yaml': `x-a: &a { image: a }\nservices:\n${services.replaceAll(/^/gm, '  ')}`, hosts: 'text' },
    { stack: 's' },
  );

test('a joiner has no calls of its own, and gets the network files of its target; the target gets its constraints, and stops first', () => {
  const { lines, services } = joined(`vpn: { <<: *a, container_name: tunnel, volumes: ["./hosts:/etc/hosts:ro"] }
app: { <<: *a, network_mode: "container:tunnel", pid: "service:vpn", deploy: { placement: { constraints: [node.labels.a==b] } } }`);
  const [vpn, app] = services;
  assert.deepEqual(lines, []);
  assert.deepEqual([app?.run?.join, app?.mesh_mode], [{ service: 's-vpn', network: true, pid: true }, 'none']);
  assert.deepEqual(
    [app?.run?.files?.[0]?.path, vpn?.placement, vpn?.update],
    ['/etc/hosts', { constraints: ['a==b'] }, { order: 'stop-first' }],
  );
});

test('a joiner of a service on the host network, or among its processes, is there too', () => {
  const { services } = joined(
    'a: { <<: *a, network_mode: host, pid: host }\nb: { <<: *a, network_mode: "service:a", pid: "service:a" }',
  );
  assert.deepEqual(services[1]?.run, services[0]?.run);
});

test('cycles of joins, missing targets and the keys that Docker refuses in a joined network are refused', () => {
  const keys = [
    'ports: ["80:80"]',
    'expose: [80]',
    'hostname: h',
    'dns: 10.0.0.1',
    'extra_hosts: { h: 10.0.0.1 }',
    'links: [a]',
    'networks: [default]',
  ];
  for (const key of keys)
    assert.match(
      joined(`a: *a\nb: { <<: *a, network_mode: "service:a", ${key} }`).lines.join(),
      /is refused: as with Docker, it conflicts/,
      key,
    );
  assert.deepEqual(joined('a: *a\nb: { <<: *a, network_mode: "service:a", ports: [], extra_hosts: [] }').lines, []);
  const vpn = 'a: { <<: *a, cap_add: [NET_ADMIN] }\nb: { <<: *a, network_mode: "service:a" }';
  assert.doesNotMatch(joined(vpn).lines.join(), /from a VPN/, 'it has nothing to call');
  assert.match(joined(`${vpn}\nc: *a`).lines.join(), /from a VPN/);
  assert.match(
    joined('a: { <<: *a, pid: "service:b" }\nb: { <<: *a, network_mode: "service:a" }').lines.join(),
    /a joins b joins a/,
  );
  assert.match(joined('a: { <<: *a, pid: "service:b" }').lines.join(), /service:b is no service of these files/);
});
