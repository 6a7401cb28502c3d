// The topics of `explain`: tasks that are settings of a compose file or a manifest, and so have no command.

export interface Topic {
  /** Fits one line of the list. */
  summary: string;
  /** Other words by which users ask for it. */
  aliases?: readonly string[];
  text: string;
  /** A whole compose file. */
  compose?: string;
  /** The stack of that file, if it must not be the user's app. */
  stack?: string;
  /** Whole documents for `apply`. */
  manifest?: string;
  /** From the purpose to the line, as the examples of a command. */
  examples?: Readonly<Record<string, string>>;
  /** The fields of records, as `explain` takes them. */
  fields?: readonly string[];
  guides?: readonly string[];
}

const web = (lines: string): string =>
  `services:\n  web:\n    image: example/web:1\n${lines.replaceAll(/^/gm, '    ')}`;

/**
 * Returns a compose file that runs a service on the previous copy of its data. The volume is external, so that a wrong
 * name or node fails, and creates no empty one.
 */
const rescue = (service: string, lines: string, path: string): string => `services:
  ${service}:
${lines.replaceAll(/^/gm, '    ')}
    volumes: ["data:${path}"]
    deploy: { placement: { constraints: [node.id==node-2] } }
volumes:
  data: { external: true, name: old-${service} }`;
const afterRescue = (volume: string) => ({
  'Remove the stack': 'stack delete rescue --yes --wait',
  'Delete the volume': `volume delete ${volume}`,
});

export const topics: Readonly<Record<string, Topic>> = {
  'health-check': {
    summary: 'send requests only to replicas that are ready',
    aliases: ['health', 'healthcheck', 'probe', 'readiness', 'liveness-probe'],
    text: 'An instance gets requests only while its health check passes, and an update waits for that. Use `healthcheck` as with Docker Compose, or let the node send an HTTP request. An unhealthy app is restarted only with `restart_after_s`.',
    compose: `${web(`expose: [8080]
x-photoncloud:
  health: { type: http, path: /healthz, restart_after_s: 60 }`)}
  db:
    image: postgres:17
    healthcheck: { test: [CMD, pg_isready], interval: 5s }`,
    fields: ['service.health'],
    guides: ['health-checks'],
  },
  'resource-limits': {
    summary: 'limit the CPU and the memory of a service',
    aliases: ['resources', 'limits', 'memory', 'cpu'],
    text: 'The limits hold for each replica, and also decide on which node it fits. An app that exceeds its memory limit is killed and restarted.',
    compose: web(`deploy:
  resources:
    limits: { cpus: "0.5", memory: 256M }`),
    examples: { 'See how much each service uses': 'top' },
    fields: ['service.resources', 'quota'],
    guides: ['resource-limits'],
  },
  'environment-variables': {
    summary: 'configure a service',
    aliases: ['env', 'environment'],
    text: '`environment`, `env_file` and .env work as with Docker Compose. The cluster stores the values encrypted.',
    compose: web('environment:\n  LOG_LEVEL: info'),
    examples: {
      'Change one without the file': 'echo debug | env set shop-web LOG_LEVEL',
      'Print them': 'env list shop',
    },
    guides: ['environment-variables'],
  },
  secrets: {
    summary: 'give a service a password or a key as a file',
    aliases: ['passwords'],
    text: 'Create the secret in the stack, and name it as an external one. The container reads it from /run/secrets/NAME.',
    compose: `${web('secrets: [db_password]')}\nsecrets:\n  db_password: { external: true }`,
    examples: { 'Create it before you deploy': 'secret create db_password --stack shop --generate' },
    fields: ['service.run.secrets'],
    guides: ['secrets'],
  },
  volumes: {
    summary: 'keep data across updates',
    aliases: ['storage'],
    text: 'A named volume is created on the node where the service first runs, and the service then stays there. The data remains even after you delete the stack. Replicas on different nodes do not share a volume.',
    compose: `${web('volumes: ["data:/var/lib/app"]')}\nvolumes:\n  data:`,
    examples: { 'See where the data is': 'volume list' },
    fields: ['service.run.volumes'],
    guides: ['volumes'],
  },
  'bind-mount': {
    summary: 'mount a directory of the host',
    aliases: ['bind-mounts', 'mount', 'host-path'],
    text: "A bind mount of a node's directory needs an operator's grant, for which `stack deploy` asks. It is backed up only on request.",
    compose: web('volumes: ["/srv/photos:/photos"]'),
    examples: {
      'Grant the access without a question': 'stack deploy shop --allow-host-access',
      'Back the directory up': 'backup include /srv/photos',
    },
    fields: ['service.run.volumes'],
    guides: ['bind-mounts'],
  },
  'backup-schedule': {
    summary: 'choose when backups run, and how long they stay',
    aliases: ['backups', 'retention'],
    text: 'Once the cluster has a backup target, volumes are backed up daily. `backup` changes that: for a service, at the top of a compose file for its stack, or with `edit cluster` for all.',
    compose: `${web(`volumes: ["data:/var/lib/app"]
x-photoncloud:
  backup: { schedule: "0 3 * * *", keep: { daily: 7, weekly: 4 } }`)}
volumes:
  data:`,
    examples: {
      'Add a target': 'backup target add offsite https://s3.example.com/backups',
      'See the backups': 'backup list',
    },
    fields: ['service.backup', 'cluster.backup'],
    guides: ['volume-backups'],
  },
  'restore-files': {
    summary: 'copy files out of a backup or out of replaced data',
    text: 'To put a file back into its app, `backup restore NAME --path PATH` is enough. To read files without changing the app, restore the backup into a new volume, and mount that in a temporary stack. After `volume copy`, you have the volume and skip the restore. In the compose file, replace old-files and node-2 with the new volume and its node, which the restore or the copy prints. Use an empty directory for the file. This needs the role operator, and no SSH.',
    stack: 'rescue',
    compose: rescue('files', 'image: busybox\ncommand: [sleep, 1d]\ninit: true', '/old'),
    examples: {
      'Restore into a new volume; nothing stops': 'backup restore shop-web --as old-files',
      'Start the temporary stack': 'stack deploy rescue --allow-host-access',
      'Fetch a file': 'cp rescue-files:/old/logo.png logo.png',
      'Put it back': 'cp logo.png shop-web:/data/logo.png',
      ...afterRescue('old-files'),
    },
    guides: ['restore'],
  },
  'restore-rows': {
    summary: 'get some rows of a database back from a backup',
    text: 'Restore the backup into a new volume, and start a second server on it in a temporary stack. After `volume copy`, you have the volume and skip the restore. In the compose file, use the image and the mount path of your database, and replace old-db and node-2 with the new volume and its node, which the restore or the copy prints. Use an empty directory for the file. This needs the role operator, and no SSH.',
    stack: 'rescue',
    compose: rescue(
      'db',
      'image: postgres:17\nhealthcheck: { test: pg_isready, interval: 2s }',
      '/var/lib/postgresql/data',
    ),
    examples: {
      'Restore into a new volume; nothing stops': 'backup restore shop-db --as old-db',
      'Start the temporary stack': 'stack deploy rescue --allow-host-access',
      'Save the rows': 'exec -T rescue-db psql -U shop -c "COPY (SELECT * FROM orders WHERE id = 7) TO STDOUT" > rows',
      'Load them into the database in use': 'exec -T shop-db psql -U shop -c "COPY orders FROM STDIN" < rows',
      ...afterRescue('old-db'),
    },
    guides: ['restore'],
  },
  migrations: {
    summary: 'migrate a database before the new version starts',
    aliases: ['migration', 'migrate', 'pre-deploy', 'release-command'],
    text: 'A service becomes a job if another one waits for it with `service_completed_successfully`. A deployment runs the job if it has changed, as with a new image, or has failed. The new instances of `web` start only after it has succeeded. A rollback does not undo a migration.',
    compose: `${web(`expose: [8080]
depends_on:
  migrate: { condition: service_completed_successfully }`)}
  migrate:
    image: example/web:1
    command: [./manage.py, migrate]`,
    examples: { 'Read its output': 'logs --stack shop migrate', 'Run it again': 'job run shop-migrate' },
    guides: ['jobs'],
  },
  staging: {
    summary: 'run a second copy of an app, with its data',
    aliases: ['environments', 'preview'],
    text: '`stack clone` creates a second stack with a copy of the data and the secrets. It has its own host names, volumes and databases, and a login. It reaches neither the internet nor other stacks. Deploy to it as to any stack; `stack delete` deletes it with its data.',
    examples: {
      'Create the copy': 'stack clone shop staging',
      'Follow the branch staging': 'stack deploy staging --from https://git.example.org/shop.git --ref staging',
    },
    guides: ['staging'],
  },
  'basic-auth': {
    summary: 'put a password in front of a site',
    aliases: ['basic_auth', 'basicauth', 'password', 'htpasswd'],
    text: "`basic_auth` names a secret of the route's stack, with a line USER:HASH for each user. `secret set --basic-auth` asks for a password, and stores such a line.",
    compose: web(`expose: [8080]
x-photoncloud:
  routes: [{ host: staging.example.org, basic_auth: testers }]`),
    examples: { 'Set the password before you deploy': 'secret set testers --stack shop --basic-auth anna' },
    fields: ['service.routes'],
    guides: ['routes'],
  },
  'cron-job': {
    summary: 'run a command on a schedule',
    aliases: ['cron', 'cronjob', 'cron-jobs', 'schedule'],
    text: 'A service with a `schedule` is a cron job. Each run starts a new container, which calls the services of its stack by their names. Without `deadline_s`, a run that hangs blocks all later ones.',
    compose: `services:
  report:
    image: example/web:1
    command: [./manage.py, report]
    x-photoncloud:
      schedule: { cron: "30 2 * * *", time_zone: Europe/Berlin }
      job: { deadline_s: 3600 }`,
    examples: {
      'See when it runs next': 'job list',
      'Run it now': 'job run shop-report',
      'Read its output': 'logs --run shop-report',
    },
    fields: ['service.schedule', 'service.job'],
    guides: ['jobs'],
  },
  routes: {
    summary: 'domains, HTTPS, redirects and basic authentication',
    aliases: ['route', 'domain', 'domains', 'https', 'reverse-proxy', 'redirect'],
    text: "A route leads a host name and a path to a service, through the built-in reverse proxy. Point the name at an ingress node: a public name then gets a certificate from Let's Encrypt. For a private name, set `tls: internal`. For a password, see `explain basic-auth`; for your own certificate, `domain --help`. A route in the compose file replaces that of `--host` for the same name.",
    compose: web(`expose: [8080]
x-photoncloud:
  routes:
    - { host: example.org }
    - { host: example.org, path: /admin, allow: [10.0.0.0/8] }
    - { host: www.example.org, redirect: { to: "https://example.org", permanent: true } }`),
    examples: {
      'Add a domain without the file': 'domain add shop-web shop.example.org',
      'See the certificates': 'domain list',
    },
    fields: ['service.routes'],
    guides: ['routes', 'https'],
  },
  ports: {
    summary: 'publish a TCP or UDP port',
    aliases: ['port', 'publish'],
    text: '`ports` works as with Docker Compose: the port is open on the node that runs the service. For a port on all ingress nodes, use a route with `listen`.',
    compose: `${web('ports: ["8080:80"]')}
  mqtt:
    image: example/mqtt:1
    expose: [1883]
    x-photoncloud:
      routes: [{ listen: 1883, protocol: tcp }]`,
    examples: { 'See at which address a port is open': 'stack status shop' },
    fields: ['service.run.publish', 'service.routes'],
    guides: ['ports'],
  },
  'service-discovery': {
    summary: 'let services call each other by name',
    aliases: ['dns', 'networks', 'load-balancing'],
    text: 'The services of a stack call each other by their names in the compose file, on any node, and calls are balanced over the ready replicas. Stacks that name the same external network can call each other too. You need not create that network.',
    compose: `${web('networks: [default, shared]')}\nnetworks:\n  shared: { external: true }`,
    guides: ['service-discovery'],
  },
  'network-policy': {
    summary: 'allow or deny calls between services',
    aliases: ['network-policies'],
    text: 'Services without a common network may call each other only if a policy allows it. `environment` is that of the cluster, by default prod.',
    manifest: `kind: MTLSPolicy
policy_id: blog-to-shop-db
environment: prod
source_service: blog-web
target_service: shop-db
access: allow`,
    examples: { 'Check a call': 'network policy explain blog-web shop-db' },
    fields: ['policy'],
    guides: ['network-policies'],
  },
  placement: {
    summary: 'choose the number of replicas, and their nodes',
    aliases: ['replicas', 'scaling', 'constraints'],
    text: 'Replicas are spread over the nodes. A constraint on `node.labels` or `node.id` limits these. With `mode: global`, each node runs one.',
    compose: web(`deploy:
  replicas: 3
  placement:
    constraints: [node.labels.disk == ssd]`),
    examples: { 'Label a node': 'node label node-2 disk=ssd', 'See where the replicas run': 'get instances shop-web' },
    fields: ['service.placement'],
    guides: ['scaling'],
  },
  'rolling-update': {
    summary: 'zero-downtime deployments, canaries, automatic rollback',
    aliases: ['zero-downtime', 'canary', 'update', 'rollback'],
    text: 'By default, a new instance must be ready before an old one stops. A service with a writable volume or a published port stops first, and so has a short downtime. To avoid that, keep its files in a database or in object storage, and use `expose` with a route instead of `ports`. With `canary: 1`, an update waits for `rollout promote`. A failed deployment of a stack rolls back, unless the new version may have changed data, or a changed service has `auto_rollback: false`. A service outside of a stack rolls back only with `auto_rollback: true`.',
    compose: web(`expose: [8080]
x-photoncloud:
  health: { type: http, path: /healthz }
  update: { deadline_s: 300 }`),
    examples: { 'Roll back a stack by hand': 'rollout undo shop', 'Roll back one service': 'rollout undo shop-web' },
    fields: ['service.update'],
    guides: ['rollouts'],
  },
  'database-password': {
    summary: 'change or rotate a leaked database password',
    aliases: ['rotate-password', 'leaked-password'],
    text: 'PostgreSQL, MariaDB, MySQL and MongoDB read POSTGRES_PASSWORD and its equivalents only when they create their data. So change the password in the database first: with \\password in psql, ALTER USER in MariaDB and MySQL, or db.changeUserPassword in mongosh. Then change the variable at once, because the app cannot connect in between. For a server from `db create`, `db rotate` does all of this.',
    compose:
      'services:\n  db:\n    image: postgres:18\n    environment: { POSTGRES_USER: shop, POSTGRES_PASSWORD: "${DB_PASSWORD:-example}" }',
    examples: {
      'Open psql, and type \\password': 'exec shop-db psql -U shop',
      'Give the stack the same password': 'env set shop DB_PASSWORD',
      'If a migration has failed in between, run it again': 'job run shop-migrate',
    },
    guides: ['secrets'],
  },
  'image-updates': {
    summary: 'deploy new images of a tag automatically',
    aliases: ['auto-update', 'watchtower'],
    text: 'If the tag has moved at a time of the schedule, the cluster rolls the new image out. A service with data is backed up first.',
    compose: web('x-photoncloud:\n  update: { follow: { schedule: "0 4 * * *" } }'),
    examples: { 'Update the images once': 'stack pull shop' },
    fields: ['service.update.follow'],
    guides: ['images'],
  },
  sso: {
    summary: 'single sign-on with an OIDC provider',
    aliases: ['single-sign-on', 'openid'],
    text: "Register a client at your provider, with the redirect URI https://HOST:PORT/v1/login/oidc/callback, where HOST:PORT is the dashboard's address. For the CLI, allow the device flow. Then apply the settings as an admin. `roles` maps the provider's groups to roles.",
    manifest: `kind: OidcSettings
issuer: https://login.example.org
client_id: photoncloud
roles:
  - { group: ops, role: operator }
  - { group: shop-team, role: deployer, stack: shop }`,
    examples: { 'Save the secret of the client': 'secret set _cluster/oidc' },
    fields: ['oidc'],
    guides: ['sso'],
  },
  'high-availability': {
    summary: 'survive the loss of a machine',
    aliases: ['ha', 'failover', 'floating-address'],
    text: 'You need three nodes, a control plane on all of them, at least two replicas of each app, and a floating address for your domains. Data in a volume is on one node: use a replicated database, or have its backup restored automatically (`explain recover`).',
    examples: {
      'Run the control plane on three machines': 'cluster control-plane add 10.0.0.2 10.0.0.3',
      'Add a line such as floating_address: 10.0.0.100': 'edit cluster',
      'Run PostgreSQL with failover': 'db create postgres:17 main --replicas 3',
      'See what would still not survive': 'doctor availability',
    },
    fields: ['cluster.floating_address'],
    guides: ['high-availability'],
  },
  recover: {
    summary: 'restore an app automatically if its machine is lost',
    aliases: ['automatic-restore'],
    text: 'The controller then restores the newest backup of the app on another machine, unless that backup is older than `max_age_s`. Later writes are lost, so choose a backup each minute. This needs a target on S3 or SFTP, and a controller on another machine. An outage of the store then stops the app.',
    compose: `${web('volumes: ["data:/var/lib/app"]')}
volumes:
  data:
x-photoncloud:
  backup: { schedule: "* * * * *" }
  recover: { max_age_s: 300 }`,
    examples: { 'See how much each app would lose now': 'doctor availability' },
    fields: ['service.recover'],
    guides: ['node-failure'],
  },
  recovery: {
    summary: 'restore the cluster after its only controller is lost',
    aliases: ['disaster-recovery'],
    text: 'Apps on other machines continue without a controller, but nothing can be changed. If the machine can start again, start it. Otherwise make sure that it stays off, and run these commands as root on a new machine with the package. You need the recovery key, and the location and the keys of the backup target. Writes after the last backups are lost, and users must log in again.',
    examples: {
      'If no other machine runs, restore everything':
        'install --restore https://s3.example.com/backups --machines-are-off',
      'If others run, restore only the configuration, and answer no':
        'install --restore https://s3.example.com/backups',
      'Then connect the others over SSH, and follow the steps that it prints': 'cluster reconnect',
    },
    guides: ['disaster-recovery'],
  },
  manifest: {
    summary: 'describe a service without a compose file',
    aliases: ['manifests', 'x-photoncloud'],
    text: 'A manifest is a record with its `kind`, in YAML or JSON. In a compose file, the fields of a service that Docker Compose does not know go below `x-photoncloud`.',
    manifest: `kind: Service
name: hello
protocol: http
ports: { http: 8080 }
replicas: 2
run: { image: example/hello:1 }
routes: [{ host: hello.example.org }]`,
    fields: ['service'],
    guides: ['deploy'],
  },
};
