// Help of the commands that change, enter and configure running services.
import type { CommandTexts } from './text.ts';

const run = 'id of the run, from `job list JOB`';
const stackArguments = { service: 'after a stack: its services, as the compose file names them; by default all' };
const registry = { host: 'host name of the registry, as in the names of its images' };

export const appTexts: CommandTexts = {
  scale: {
    summary: 'change the number of replicas of services',
    text: 'Change the number of replicas of services. For a service of a stack, this lasts until the next `stack deploy` or commit: to keep it, set `deploy.replicas` in the compose file.',
    examples: { 'Run three replicas': 'scale shop-web=3 --wait', 'Stop a service': 'scale worker=0' },
    guides: ['scaling'],
  },
  rollout: {
    summary: 'restart, follow or roll back a service or a stack',
    text: 'A rollout replaces the instances of a service with those of a new revision, one at a time. Each change of the image or the settings starts one. For a stack, these commands act on all its services, and its history is that of its deployments.',
    guides: ['rollouts', 'stack-history'],
  },
  'rollout status': {
    summary: 'show the progress of a rollout',
    text: 'Show the progress of a rollout. The exit code is 1 if it has failed.\nFor a stack, its latest deployment counts too: --wait follows it to its outcome, and the exit code is 1 if it has failed.',
    examples: { 'Wait for the end of an update': 'rollout status shop-web --wait' },
  },
  'rollout restart': {
    summary: 'restart a service or a stack, one instance at a time',
    text: 'Replace all instances without changing their settings. Files outside of volumes are lost.\nIf you name a stack, its services keep their images. If you name a service whose image has only a tag, it runs the image that the tag names now, even for a database, unless you add --keep-image. A database server whose tag names no version, such as latest, needs that option.',
    args: stackArguments,
    examples: {
      'Restart a service': 'rollout restart shop-web --keep-image --wait',
      'Restart a stack': 'rollout restart shop --wait',
    },
    guides: ['verbs'],
  },
  'rollout undo': {
    summary: 'roll back a stack or a service',
    text: 'For a stack, deploy the files and images of a previous deployment, by default of the last one that succeeded before the last change, and wait for the outcome. Without --with-data, data stays as it is, and so do the environment variables that are set in the cluster. A changed job runs again in its previous version, which does not undo a schema migration.\nFor a service, roll back to its previous revision, and wait only with --wait. The next deployment of its stack undoes this.',
    examples: {
      'Undo the last deployment of a stack': 'rollout undo shop',
      'Roll back to deployment 3': 'rollout undo shop --to 3',
      'Undo an update together with its data': 'rollout undo shop --with-data',
      'Undo the update of one service': 'rollout undo shop-web --wait',
    },
  },
  'rollout history': {
    summary: 'list the deployments of a stack, or revisions of a service',
    text: 'List the last 20 deployments of a stack, or the revisions of a service, newest first.',
    examples: {
      'See which user deployed what, and its outcome': 'rollout history shop',
      'See which images a service has run': 'rollout history shop-web',
    },
  },
  'rollout pause': {
    summary: 'pause a rollout',
    examples: { 'Replace no further instances': 'rollout pause shop-web' },
  },
  'rollout resume': {
    summary: 'resume a paused rollout',
    examples: { 'Continue, and wait for the end': 'rollout resume shop-web --wait' },
  },
  'rollout promote': {
    summary: 'roll out the revision of the canaries',
    text: 'Replace all instances with the revision of the canaries. For a stack, promote each service that has canaries. `explain rolling-update` shows how a service gets canaries.',
    examples: { 'Finish a canary deployment': 'rollout promote shop-web --wait' },
    guides: ['rollouts'],
  },
  exec: {
    summary: 'run a command or a shell in a running container',
    text: 'Run a command in the container of a service, like `docker compose exec`, and exit with its exit code. Options after the service belong to the command.\nIf the image has no shell, add --debug: the command then runs in a container with tools beside the app, whose files are below /proc/1/root. Write -- before such a command, and choose one of several instances with its id or with --index.',
    args: {
      service: 'name of the service, or id of an instance',
      command: 'the command with its arguments; with --debug, by default a shell',
    },
    examples: {
      'Open a shell': 'exec shop-web sh',
      'Save a dump on this machine': 'exec shop-db pg_dump -U postgres shop > shop.sql',
      'Import an SQL dump': 'exec -T shop-db psql -U postgres shop < shop.sql',
      'Open a shell beside an app that has none': 'exec --debug shop-web',
      'List the files of that app': 'exec --debug shop-web -- ls /proc/1/root',
    },
    guides: ['verbs', 'debug'],
  },
  cp: {
    summary: 'copy files from or to a container',
    text: 'Copy files between this machine and a container, like `docker cp`.',
    args: {
      path: 'a local path, SERVICE:PATH, INSTANCE:PATH, or - for a tar archive on stdin',
      destination: 'the same; - writes a tar archive to stdout',
    },
    examples: {
      'Download a directory': 'cp shop-web:/app/uploads .',
      'Upload a file': 'cp ./seed.sql shop-db:/tmp/',
      'Import files into a volume': 'cp ./uploads/. shop-web:/app/uploads',
    },
    guides: ['verbs'],
  },
  'network port-forward': {
    summary: 'reach a service at a port of this machine',
    text: 'Forward ports of this machine to a service, until you interrupt the command.',
    args: {
      service: 'name of the service, or id of an instance',
      ports: 'LOCAL, LOCAL:REMOTE or :REMOTE; without LOCAL, any free port is used',
    },
    examples: { 'Reach a database at localhost:15432': 'network port-forward shop-db 15432:5432' },
    guides: ['debug'],
  },
  env: {
    summary: 'list and set environment variables',
    text: 'A variable of a service goes directly to its containers. A variable of a stack acts like a line of .env, so its compose file must use it.',
    guides: ['environment-variables'],
  },
  'env list': {
    summary: 'print the environment variables of a stack or its service',
    text: 'Print the environment variables of the services of a stack, with their values. This needs the role deployer, and is recorded in the audit log.',
    args: stackArguments,
    examples: { 'Print those of all services': 'env list shop', 'Print those of one service': 'env list shop-web' },
  },
  'env set': {
    summary: 'set an environment variable, and deploy the change',
    text: [
      'For a service, give its containers an environment variable. In a stack, it is encrypted, overrides the compose file, and stays for later deployments. Outside a stack, every viewer can read it.',
      'For a stack, store the variable in the cluster. It acts like a line of .env, so the compose file must use it.',
      'The value comes from a prompt, from stdin or from a file, so that it stays out of the history of your shell. A database keeps its old password: see `explain database-password`.',
    ].join('\n'),
    args: { name: 'name of the environment variable' },
    examples: {
      'Type the value for a service at a prompt': 'env set shop-web API_KEY',
      'Set a variable that the compose file uses': 'echo 1.4.2 | env set shop TAG',
      'Store a key with its final line break': 'env set shop SIGNING_KEY --from-file key.pem',
      'Set one of a service in a script': 'echo debug | env set shop-web LOG_LEVEL',
    },
  },
  'env import': {
    summary: 'set the variables of a .env file, and deploy them',
    text: [
      'Read a file as Docker Compose reads .env, and set its variables as `env set` does, with one deployment. Other variables stay.',
      'A value may use the variables of earlier lines, but not those of your shell. A file with an invalid line changes nothing.',
    ].join('\n'),
    args: { file: 'a file with lines NAME=VALUE, or - for stdin' },
    examples: {
      'Store the file that is not in the repository': 'env import shop .env',
      'Do that before the first deployment': 'env import stack/shop .env',
    },
  },
  'env unset': {
    summary: 'remove environment variables',
    text: 'Remove environment variables of `env set`, and deploy the change. The values of the compose file and of .env apply again.',
    args: { name: 'names of the environment variables' },
    examples: { 'Undo `env set`': 'env unset shop-web LOG_LEVEL' },
  },
  'env default': {
    summary: 'set variables once, and share them with stacks',
    text: 'A default of the cluster is a variable or a secret that several stacks need, such as the login of a mail server. A stack gets only those that an operator shares with it, and its own values win.',
    guides: ['environment-variables'],
  },
  'env default list': {
    summary: 'list the defaults, and the stacks that inherit them',
    examples: { 'List them': 'env default list' },
  },
  'env default show': {
    summary: 'print the value of a default',
    text: 'Print the value of a default. This needs the role operator, and is recorded in the audit log.',
    args: { name: 'name of the default' },
    examples: { 'Print one': 'env default show SMTP_PASSWORD' },
  },
  'env default set': {
    summary: 'set a default, and deploy its stacks',
    text: 'Store a default encrypted, and deploy the stacks that inherit it, one after another. The command stops at the first one that fails. The value comes from a prompt, from stdin or from a file.',
    args: { name: 'name of the default' },
    examples: {
      'Ask for the value': 'env default set SMTP_PASSWORD',
      'Store a key': 'env default set SIGNING_KEY --from-file key.pem',
    },
  },
  'env default import': {
    summary: 'set all variables of a .env file as defaults',
    text: 'Read a file as `env import` does, and set its variables as `env default set` does, with one deployment for each stack.',
    args: { file: 'a file with lines NAME=VALUE, or - for stdin' },
    examples: { 'Store the settings of a mail server': 'env default import mail.env' },
  },
  'env default unset': {
    summary: 'delete defaults that no stack inherits',
    args: { name: 'names of the defaults' },
    examples: { 'Delete one': 'env default unset SMTP_PASSWORD' },
  },
  'env default share': {
    summary: 'let a stack inherit defaults, and deploy it',
    text: 'Let a stack inherit defaults, and deploy it. The stack need not exist yet. Its deployers can then read these values.',
    args: { name: 'names of the defaults' },
    examples: { 'Share the login of a mail server': 'env default share shop SMTP_USER SMTP_PASSWORD' },
  },
  'env default unshare': {
    summary: 'stop sharing defaults with a stack',
    text: 'End the inheritance of defaults, and deploy the stack without them. Its history keeps the values that it has used, so change those that its deployers must not know.',
    args: { name: 'names of the defaults' },
    examples: { 'End it for one': 'env default unshare shop SMTP_PASSWORD' },
  },
  'env default deploy': {
    summary: 'deploy stacks with their current defaults',
    text: 'Deploy stacks with the current values of the defaults that they inherit. Use it if `env default set` has stopped before its last stack.',
    args: { stack: 'names of stacks; by default all that need it' },
    examples: { 'Deploy all that need it': 'env default deploy' },
  },
  secret: {
    summary: 'store passwords and keys for services',
    text: 'Secrets are stored encrypted, and reach only the services that name them. `explain secrets` shows how a service uses one.',
    guides: ['secrets'],
  },
  'secret create': {
    summary: 'create a secret',
    text: 'Create a secret. Without --generate or --from-file, the command asks for the value, or reads it from a pipe and drops a final newline.',
    examples: {
      'Generate a password for a stack': 'secret create db_password --stack shop --generate',
      'Store a file': 'secret create tls_key --stack shop --from-file key.pem',
    },
  },
  'secret set': {
    summary: 'create or change a secret, and update its services',
    text: 'Create or change a secret, and update the services that use it. Without --generate or --from-file, the command asks for the value, or reads it from a pipe and drops a final newline.',
    examples: {
      'Rotate a key': 'secret set api_key --stack shop --from-file new-key.txt --wait',
      'Set the password for a route with `basic_auth: testers`': 'secret set testers --stack staging --basic-auth anna',
    },
  },
  'secret list': {
    summary: 'list the secrets, and the services that use them',
    examples: { 'List those of a stack': 'secret list --stack shop' },
  },
  'secret show': {
    summary: 'print the value of a secret',
    text: 'Print the value of a secret. This is recorded in the audit log.',
    examples: { 'Print a generated password': 'secret show db_password --stack shop' },
  },
  'secret history': {
    summary: 'list the versions of a secret, the current one first',
    examples: { 'See when it has changed': 'secret history db_password --stack shop' },
  },
  'secret delete': {
    summary: 'delete a secret with all its versions',
    text: 'Delete a secret with all its versions. This is refused while a service uses it.',
    examples: { 'Delete an unused secret': 'secret delete api_key --stack shop' },
  },
  'secret encrypt': {
    summary: 'print an encrypted manifest that is safe to keep in git',
    text: 'Print a manifest of a secret for `apply`. Only the controllers of this cluster can decrypt it.',
    examples: { 'Encrypt a file': 'secret encrypt api_key --stack shop --from-file key.txt > api-key.yaml' },
  },
  'secret public-key': {
    summary: "print the cluster's public key, a recipient for age",
    examples: { 'Save the key, to encrypt without the cluster': 'secret public-key > recipient.txt' },
  },
  'secret rotate-key': {
    summary: 'replace the master key, and encrypt all secrets again',
    examples: { 'Rotate the master key': 'secret rotate-key' },
    guides: ['master-key'],
  },
  job: {
    summary: 'run one-off commands, jobs and cron jobs',
    text: 'A job is a service that runs to completion, on request or on a schedule. `explain cron-job` shows how to define one, and `logs --run` prints the output of a run.',
    guides: ['jobs'],
  },
  'job exec': {
    summary: 'run a one-off command in a new container',
    text: 'Run a command once in a new container with the image, environment variables and volumes of a service, like `docker compose run --rm`, and exit with its exit code. To start an app from an image, use `stack deploy`.',
    args: { command: 'the command with its arguments; by default that of the service' },
    examples: { 'Run a database migration': 'job exec shop-web ./manage.py migrate' },
    guides: ['verbs'],
  },
  'job run': {
    summary: 'start a run of a job, and wait for its end',
    text: 'Start a run of a job now, and wait for its end. The exit code is that of the failed task, 124 after the deadline, 125 if it is unknown, and 130 if the run was stopped.',
    examples: { 'Run a cron job now': 'job run shop-report' },
  },
  'job list': {
    summary: 'list the jobs with their schedules, or the runs of one',
    args: { job: 'list the runs of this job' },
    examples: { 'See when each job runs next': 'job list', 'List the runs of a job': 'job list shop-report' },
  },
  'job stop': {
    summary: 'stop a run',
    args: { run },
    examples: { 'Stop a run that hangs': 'job stop shop-report-20261220-084729-8b93' },
  },
  'cluster image': { summary: 'send a local image to the nodes, without a registry', guides: ['images'] },
  'cluster image push': {
    summary: "send an image of this machine's Docker to the nodes",
    text: "Send an image of this machine's Docker to the nodes, and print the id by which a manifest names it in `run.image`. For a compose file, use `stack deploy --build`.",
    args: { image: 'name of the image in Docker' },
    examples: { 'Send an image to all nodes': 'cluster image push hello:1' },
  },
  'cluster registry': { summary: 'log the cluster in to private image registries', guides: ['images'] },
  'cluster registry login': {
    summary: 'check and save a login for all nodes',
    text: 'Check and save the login with which the nodes pull from a private registry. The password or token comes from a prompt or from stdin.',
    args: registry,
    examples: {
      'Log in with a token in a file': 'cluster registry login registry.example.org --user anna < token.txt',
    },
  },
  'cluster registry list': {
    summary: 'list the logins, without user names and passwords',
    examples: { 'List them': 'cluster registry list' },
  },
  'cluster registry test': {
    summary: 'check that the registry still accepts a login',
    args: registry,
    examples: { 'Check a login': 'cluster registry test registry.example.org' },
  },
  'cluster registry logout': {
    summary: 'delete a login',
    args: registry,
    examples: { 'Delete a login': 'cluster registry logout registry.example.org' },
  },
  'cluster grant': {
    summary: 'allow host access: bind mounts, devices, host network',
    text: "A service needs an operator's grant for access to its machine: bind mounts, devices, the Docker socket, the host network or `privileged`. `stack deploy` and `apply` ask for it.",
    guides: ['grants'],
  },
  'cluster grant list': {
    summary: 'list the grants, and whether they cover their services',
    examples: { 'See which services have host access': 'cluster grant list' },
  },
  'cluster grant add': {
    summary: 'grant the host access that services wait for',
    text: 'Show what services execute and which host access they ask for, and grant it.',
    args: { services: 'names of the services' },
    examples: { 'Review and grant the access of a service': 'cluster grant add edge-traefik' },
  },
  'cluster grant revoke': {
    summary: 'revoke a grant, and stop the instances that use it',
    args: { grant: 'name of the service that has the grant' },
    examples: { 'Revoke it without a question': 'cluster grant revoke edge-traefik --yes' },
  },
};
