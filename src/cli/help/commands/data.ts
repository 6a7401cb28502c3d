// Help of the commands for volumes, backups and databases.
import type { CommandTexts } from './text.ts';

const volume = { name: 'name of the volume, from `volume list`' };
const target = { name: 'name of the target' };
const replica = 'name of the service, or SERVICE/SLOT for one replica, such as shop-db/0';
const backup = { service: replica, id: 'id of the backup, from `backup list SERVICE`; by default the newest' };
const data = { name: 'a volume, the path of a bind mount, or a service for all its data' };

export const dataTexts: CommandTexts = {
  volume: {
    summary: 'list, move and delete volumes',
    text: 'A volume is created when a service first mounts it, and stays on that node until you move or delete it. `explain volumes` and `explain bind-mount` show how to mount one.',
    guides: ['volumes'],
  },
  'volume list': {
    summary: 'list the volumes with node, size and last backup',
    text: 'List the volumes of all nodes. NAME.at.PATH is an anonymous volume, such as a VOLUME of an image. NAME.outdated-TIME is data that a restore or a move has replaced.',
    examples: { 'See what uses the disks': 'volume list' },
  },
  'volume show': {
    summary: 'show where a volume has data, and what uses it',
    args: volume,
    examples: { 'See whether a volume is backed up': 'volume show shop_data' },
  },
  'volume move': {
    summary: 'move a volume to another node, with its services',
    text: 'Move a volume to another node, with the services that use it. They run during the copy, and stop briefly at its end.',
    args: { name: 'name of the volume, or SERVICE/SLOT for all data of one replica' },
    examples: { 'Move a database to another machine': 'volume move shop_data --to node-2' },
    guides: ['move-data'],
  },
  'volume delete': {
    summary: 'delete a volume with its data',
    text: 'Delete a volume with its data. This cannot be undone, and is refused while a service uses the volume. The command shows how much data that is, and asks.',
    args: volume,
    examples: {
      'Delete the data of a deleted stack': 'volume delete shop_data',
      'Delete one copy, without a question': 'volume delete shop_data --node node-3 --yes',
    },
  },
  'volume choose': {
    summary: 'continue with a diverged or outdated copy',
    text: 'Start the service on a diverged or outdated copy of its volume. The command asks first. The current copy stays, as an outdated one.',
    args: volume,
    examples: { 'Use the copy of a node that has returned': 'volume choose shop_data --node node-3' },
    guides: ['node-failure'],
  },
  'volume copy': {
    summary: 'copy a diverged or outdated copy into a new volume',
    args: { ...volume, 'new-name': 'name of the new volume, which a service can mount' },
    examples: { 'Inspect a copy before you choose it': 'volume copy shop_data rescued --node node-3' },
    guides: ['node-failure'],
  },
  'volume bind': {
    summary: 'let a replica start on a node that has its data',
    text: 'Let a replica start on a node with data that the cluster has no record of, as after a restore of the cluster. If the cluster expects the data elsewhere, that copy must be missing or outdated, or its machine off. The node must confirm that it has data. No file is changed.',
    args: { slot: 'the replica, as SERVICE/SLOT' },
    examples: {
      'Start the first replica where its data is': 'volume bind shop-db/0 node-3',
      'Use data that has moved after the backup of the cluster': 'volume bind shop-db/0 node-3 --machine-is-off',
    },
    guides: ['node-failure'],
  },
  'volume release': {
    summary: 'let a replica start on any node, without its data',
    text: 'Let the next instance of a replica start on any node, without its data. The files stay on their disk.',
    args: { slots: 'the replicas, each as SERVICE/SLOT' },
    examples: { 'Start a cache elsewhere, empty': 'volume release shop-cache/0' },
    guides: ['node-failure'],
  },
  'volume start-empty': {
    summary: 'start a service although its data is missing',
    text: 'Start a service without its missing data, or let it continue with the new database that it has created, or without the databases that a restore has left out. No file is deleted. To continue with a backup instead, use `backup restore`.',
    args: { slots: 'SERVICE, SERVICE/SLOT, or a path that `install --restore` has named' },
    examples: { 'Accept the loss of a volume': 'volume start-empty shop-db' },
    guides: ['node-failure'],
  },
  'volume start-unchecked': {
    summary: 'start a database although its trial fails',
    text: 'Let a service start from now on, even if the trial before its start does not show which database it opens. The node still stops a new database, but a call through a socket or a shared network may reach that first.',
    args: { slots: 'SERVICE or SERVICE/SLOT' },
    examples: { 'Allow a database whose entrypoint needs the network': 'volume start-unchecked shop-db' },
    guides: ['volumes'],
  },
  backup: {
    summary: 'back up and restore volumes and databases',
    text: 'Add a target once: the volumes of all services are then backed up at once, and daily. `explain backup-schedule` shows how to change the time and the retention. For the configuration of the cluster, see `cluster backup`.',
    examples: { 'Turn on daily backups to S3': 'backup target add offsite https://s3.example.com/backups' },
    guides: ['volume-backups', 'restore'],
  },
  'backup target': { summary: 'choose where backups go: S3, SFTP or a directory' },
  'backup target add': {
    summary: 'add or replace a target, and so turn on backups',
    text: 'Add or replace a target. The bucket or directory must exist. For S3, the command asks for the access key id and the secret key, or reads them from stdin. For SFTP, it reads the private key from stdin. The oldest S3 or SFTP target also gets the backup of the cluster, which you can restore only with the recovery key that `install` has printed.',
    args: { name: 'a name of your choice' },
    examples: {
      'Back up to S3': 'backup target add offsite https://s3.example.com/backups',
      'Back up to SFTP':
        'backup target add nas sftp://backup@nas/srv/backups --host-key "ssh-ed25519 AAAA…" < id_ed25519',
      'Back up to a directory of each node': 'backup target add local /srv/backups',
    },
  },
  'backup target list': {
    summary: 'list the targets, without their keys',
    examples: { 'List them': 'backup target list' },
  },
  'backup target test': {
    summary: 'check that a target works',
    text: 'Write and read a file at a target, or look for its directory on each node.',
    args: target,
    examples: { 'Check a target': 'backup target test offsite' },
  },
  'backup target delete': {
    summary: 'delete a target and its keys; its files stay',
    args: target,
    examples: { 'Delete an unused target': 'backup target delete local' },
  },
  'backup run': {
    summary: 'back up a service or a stack now, and wait for the result',
    args: { 'service|stack': `${replica}; or a stack, for all its volumes and databases` },
    examples: {
      'Back up an app before a risky change': 'backup run shop',
      'Back up one instant of an app': 'backup run shop --pause',
      'Back up one service': 'backup run shop-db',
    },
  },
  'backup list': {
    summary: 'list the backups',
    args: {
      'service|stack': 'list each backup of this service or stack; by default, a summary of all services',
    },
    examples: { 'See what is backed up': 'backup list', 'List the backups of a service': 'backup list shop-db' },
  },
  'backup restore': {
    summary: 'restore a backup of a stack or a service',
    text: [
      'For a stack, replace all its volumes and databases with those of one backup. The whole stack stops, and starts when all data is in place.',
      'For a service, replace only its data. The command asks first. The service runs until the backup is read, and then stops briefly. The replaced data, with all later writes, is kept as VOLUME.outdated-TIME.',
      'With --path, restore only a file or a directory while the app runs. Without an ID, it is from the newest backup that has it. Files that the backup lacks stay, and those that it replaces are kept in VOLUME.outdated-TIME.',
      'To get back only some rows, restore into a new volume with --as. To read replaced data, copy it into a new volume with `volume copy`. `explain restore-files` and `explain restore-rows` show how to read the new volume from any machine, without SSH.',
    ].join('\n'),
    args: { 'service|stack': `${replica}; or a stack`, id: backup.id },
    examples: {
      'Restore an app from its newest backup': 'backup restore shop',
      'Return to the data and the deployment of yesterday': 'backup restore shop --at 1d --with-deployment',
      'Restore one service': 'backup restore shop-db',
      'Get a deleted file back': 'backup restore shop --path /data/uploads/logo.png',
      'Get rows of two hours ago, and replace nothing': 'backup restore shop-db --at 2h --as old',
      'Restore on another node, after a machine was lost': 'backup restore shop-db --machine-is-off',
    },
    guides: ['restore'],
  },
  'backup schedule': {
    summary: "show or set a stack's backup schedule, and its automatic restore",
    text: [
      'What you set replaces the same setting at the top of the compose files, and stays for later deployments. A setting of a single service still has precedence.',
      'With --recover, the controller restores the app on another machine if its own is lost. That needs a target on S3 or SFTP, and an outage of the store then stops the app.',
    ].join('\n'),
    args: {
      stack: 'the name of the stack',
      schedule: 'a cron expression; or default, for that of the files or of the cluster',
    },
    examples: {
      'Show the schedule': 'backup schedule shop',
      'Back up each hour': 'backup schedule shop @hourly',
      'Survive the loss of a machine': 'backup schedule shop --recover',
      'Remove both': 'backup schedule shop default --no-recover',
    },
    guides: ['volume-backups', 'node-failure'],
  },
  'backup verify': {
    summary: 'restore a backup to a scratch volume, and check it',
    args: { 'service|stack': `${replica}; or a stack, for each part of its backup`, id: backup.id },
    examples: { 'Test the newest backup': 'backup verify shop-db' },
  },
  'backup delete': {
    summary: 'delete expired, damaged or inherited backups',
    text: 'Delete the backups that the retention no longer keeps, those that a repair has found damaged, or those that a restored cluster has inherited. The command asks first. Without it, expired backups are deleted after the next successful backup.',
    args: { service: 'only those of this service; by default, of all services' },
    examples: {
      'Free space in a full target, after lowering backup.keep': 'backup delete --expired',
      'Delete the damaged backups of a service': 'backup delete shop-db --damaged',
      'Free the space of the backups from before a disaster recovery': 'backup delete --inherited',
    },
    guides: ['volume-backups', 'disaster-recovery'],
  },
  'backup include': {
    summary: 'back up a bind mount or an excluded volume',
    args: data,
    examples: { 'Back up a bind mount from now on': 'backup include /srv/photos' },
  },
  'backup exclude': {
    summary: 'leave a volume or bind mount out of backups',
    text: 'Acknowledge that a volume or a bind mount needs no backup, so that `problems` does not report it.',
    args: data,
    examples: { 'Do not back up a cache': 'backup exclude shop_cache' },
  },
  'backup access': {
    summary: 'print the repository and password for restic',
    text: 'Print the repository with the backups of a service, and its password, as environment variables for restic.',
    args: backup,
    examples: { 'Print them': 'backup access shop-db/0' },
  },
  db: {
    summary: 'run PostgreSQL, MariaDB, Valkey or Redis for apps',
    text: 'Run managed database servers. Each app gets a database and a password of its own, as an environment variable.',
    examples: {
      'Create a server': 'db create postgres:17 main --wait',
      'Give an app a database on it': 'db attach main shop-web',
    },
    guides: ['databases'],
  },
  'db create': {
    summary: 'create a database server',
    text: 'Create a database server with a volume and a health check. It is backed up daily once the cluster has a backup target.',
    args: {
      image: 'postgres (also pgvector or PostGIS), mariadb, valkey or redis, with a version',
      name: 'name of the new server',
    },
    examples: {
      'Create a PostgreSQL server': 'db create postgres:17 main --wait',
      'Run it on three nodes, for high availability': 'db create postgres:17 main --replicas 3 --wait',
    },
    guides: ['databases', 'postgres-failover'],
  },
  'db list': {
    summary: 'list the servers, their databases and their services',
    text: 'List the servers of `db create`, and those of compose files. The cluster does not know the databases of the latter, and shows them as `(not managed)`.',
    examples: { 'List them': 'db list' },
  },
  'db attach': {
    summary: 'give a service a database on a server',
    text: 'Create a database for a service, and give it the URL as an environment variable. Later deployments of its stack keep it.',
    examples: { 'Give an app DATABASE_URL': 'db attach main shop-web' },
  },
  'db detach': {
    summary: 'remove a database from a service; its data stays',
    examples: { 'Undo `db attach`': 'db detach shop-web' },
  },
  'db shell': {
    summary: "run the server's client, such as psql",
    text: "Run the server's client as its administrator. In the database of an app, which `--database` names, the client has only the rights of that app.",
    args: { arguments: 'arguments of the client, after --' },
    examples: {
      'Open the database of an app': 'db shell main -d app_shop_web',
      'Run one query': "db shell main -- -c 'SELECT 1'",
      "Open an app's database as the administrator; in MariaDB, use -D": 'db shell main -- -d app_shop_web',
    },
  },
  'db restore': {
    summary: 'restore PostgreSQL to a point in time',
    text: 'Restore a PostgreSQL server to a point in time. The command asks before it replaces data, and keeps that data. For other servers, use `backup restore`.',
    examples: {
      'Undo a mistake': 'db restore main --at "10 minutes ago"',
      'Restore into a new server': 'db restore main --at 2026-12-01T08:00:00Z --as old',
    },
    guides: ['point-in-time'],
  },
  'db upgrade': {
    summary: 'upgrade a server to another major version',
    text: 'Stop a server, dump its data, and load it into a new volume with another image. The server is down meanwhile. The previous volume is kept. It also upgrades the PostgreSQL of a compose file.',
    args: { image: 'the image of the new version' },
    examples: { 'Upgrade to PostgreSQL 18': 'db upgrade main postgres:18' },
    guides: ['databases'],
  },
  'db rotate': {
    summary: 'give the databases new passwords, and restart their apps',
    examples: { 'Rotate all passwords of a server': 'db rotate main' },
  },
  'db allow': {
    summary: "let a stack's deployers create databases on a server",
    examples: { 'Let the pipeline of a stack use a shared server': 'db allow main shop' },
  },
  'db disallow': {
    summary: 'keep a stack from creating further databases',
    examples: { 'Undo `db allow`; its databases stay': 'db disallow main shop' },
  },
};
