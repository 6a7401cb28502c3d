// Help of the commands for compose files and catalogs.
import type { CommandTexts } from './text.ts';

const stackArguments = { service: 'services of the stack, as the compose file names them; by default all' };

export const stackTexts: CommandTexts = {
  stack: {
    summary: 'deploy a compose file, and manage its services',
    text: 'A stack is the set of services of one compose file, like a project of Docker Compose. The service `web` of the stack `shop` is named `shop-web` in other commands. `logs`, `why`, `env` and `rollout` take a stack too: use them to read its logs, set its variables, restart it and roll it back.',
    examples: {
      'Deploy compose.yaml of this directory': 'stack deploy shop',
      'See whether it runs': 'stack status shop',
    },
    guides: ['compose'],
  },
  'stack deploy': {
    summary: 'create or update a stack from a directory, an image or git',
    text: 'Create or update the services of a stack, like `docker compose up -d --wait`. It reads compose.yaml or docker-compose.yml in this directory, their override file, and .env. Run it again after each change: changed services get a rolling update. If that fails, the stack rolls back, unless the new version may have changed data. The cluster continues if you interrupt the command.\nWithout a compose file, it deploys a Dockerfile, a static site, or a project in Node.js or Python, and the cluster builds it.\nWith --from, the cluster looks for a new commit every minute. -f and --env-file then name files in the repository: store passwords with `env set STACK`. Options that you leave out stay as they are.\nMigrations, health checks, resource limits, volumes and backup schedules are set in the compose file: `explain` shows how.',
    examples: {
      'Deploy, and wait until all services are ready': 'stack deploy shop',
      'Show what would change': 'stack deploy shop -f compose.yaml -f compose.prod.yaml --dry-run',
      'Try it on a copy of the data first': 'stack deploy shop --rehearse',
      'Deploy an image at a domain': 'stack deploy blog --image ghost:6 --host blog.example.org',
      'Build the images on this machine first': 'stack deploy shop --build',
      'Deploy each new commit of a git repository':
        'stack deploy shop --from https://git.example.org/shop.git --host shop.example.org',
      'Run a branch as a staging copy; see `explain staging`':
        'stack deploy staging --from https://git.example.org/shop.git --ref staging',
      'Migrate a running project of Docker Compose, with its data': 'stack deploy shop --take-over',
    },
    guides: ['compose', 'git', 'take-over'],
  },
  'stack list': {
    summary: 'list the stacks, and how many services are ready',
    examples: { 'List all stacks': 'stack list' },
  },
  'stack status': {
    summary: 'show the services of a stack, and what they wait for',
    text: 'Show the state, the image and the published ports of each service of a stack, like `docker compose ps`. Also show the progress or the outcome of its latest deployment, and the services that have drifted from its files.',
    examples: { 'See whether the stack is ready': 'stack status shop' },
  },
  'stack pull': {
    summary: 'update services to the newest image of their tag',
    text: 'Update services to the images that their tags name now. Unlike `stack deploy`, this also updates databases and services with host access. It needs no compose file. To deploy the latest commit of a repository at once, use `stack resume`.',
    args: stackArguments,
    examples: { 'Update the image of the database': 'stack pull shop db' },
    guides: ['images'],
  },
  'stack clone': {
    summary: 'copy a stack with its data and secrets, without stopping it',
    text: 'The clone reaches neither the internet nor other stacks. Its routes get their own host names and a login, and its cron jobs are paused. `stack delete` deletes it with its data.',
    args: { name: 'the name of the clone' },
    examples: {
      'Try a change on the real data': 'stack clone shop staging',
      'Look at the data of an earlier backup': 'stack clone shop yesterday --backup 4bba301e',
    },
    guides: ['staging'],
  },
  'stack redeploy': {
    summary: 'replace all instances of a stack, in a deployment',
    text: 'Deploy the services again, with the images and settings that they have, and the current defaults of the cluster. Unlike `rollout restart`, this is verified, and is listed in the history. Jobs, stopped services and the servers of `db create` stay as they are. For newer images, use `stack pull`.',
    examples: { 'Give each service new containers': 'stack redeploy shop' },
    guides: ['stack-history'],
  },
  'stack stop': {
    summary: 'stop the services of a stack, and keep their data',
    text: 'Stop services and cron jobs until `stack start` or the next `stack deploy`. Their settings and volumes stay. The containers are removed, so files outside of volumes are lost. A database server that other apps use stops only if you name it.',
    args: stackArguments,
    examples: {
      'Stop all services': 'stack stop shop',
      'Stop one service': 'stack stop shop worker',
      'Stop a service outside of a stack': 'stack stop service/web',
    },
    guides: ['verbs'],
  },
  'stack start': {
    summary: 'start the stopped services of a stack',
    args: stackArguments,
    examples: {
      'Start them, and wait until they are ready': 'stack start shop --wait',
      'Start a service outside of a stack': 'stack start service/web',
    },
  },
  'stack delete': {
    summary: 'delete the services of a stack, and keep their data',
    text: 'Stop and delete the services of a stack, like `docker compose down`. The data in their volumes stays: `volume delete` deletes it. The command lists what it would delete, and asks.',
    examples: { 'Delete the stack without a question': 'stack delete shop --yes --wait' },
    guides: ['compose'],
  },
  'stack diff': {
    summary: 'show what has changed between deployments',
    text: 'Show what has changed in the files and environment variables of a stack.',
    examples: {
      'Show what the last deployment changed': 'stack diff shop',
      'Compare it with your files': 'stack diff shop --local',
    },
    guides: ['stack-history'],
  },
  'stack edit': {
    summary: 'edit the compose file in the cluster, and deploy it',
    text: 'Open a file of the current deployment in $EDITOR, and deploy the result. The next `stack deploy` from your own files replaces the edit.',
    examples: { 'Edit the compose file': 'stack edit shop', 'Edit its .env': 'stack edit shop .env' },
    guides: ['stack-history'],
  },
  'stack export': {
    summary: 'write the files of a stack to a directory',
    text: 'Write the compose files and environment variables of a stack to a new directory, for Docker Compose. It gets all passwords, and no data of volumes.',
    args: { dir: 'the new directory; by default the name of the stack' },
    examples: { 'Get the deployed files': 'stack export shop ./shop' },
    guides: ['stack-history'],
  },
  'stack webhook': {
    summary: 'print the URL and secret for a git webhook',
    text: 'Print the URL and the secret for a webhook of GitHub, GitLab or Gitea, so that each push is deployed at once. Without a webhook, the cluster looks for a new commit every minute.\nFor a URL with a public certificate, add the line `dashboard_host: NAME` with `edit cluster`. The name must point at an ingress node that runs a controller.',
    examples: { 'Print them': 'stack webhook shop' },
    guides: ['git'],
  },
  'stack previews': {
    summary: 'give each pull request a preview',
    text: 'With `on`, each pull request into the branch that the stack follows gets a clone with its own URL, which the status of its commit links to. Each push updates it, and it is deleted with its data when the pull request is closed. Forks get none. The stack needs a token for GitHub or Gitea.\nA preview has no data and no secret of the stack, unless --data-from names it. `on` replaces all earlier options, and `off` deletes the previews. Without either, this lists them.',
    args: { state: 'turn the previews on or off' },
    examples: {
      'Turn them on': 'stack previews shop on',
      'Start each with a copy of staging': 'stack previews shop on --data-from staging --limit 5',
      'List them': 'stack previews shop',
    },
    guides: ['staging'],
  },
  'stack pause': {
    summary: 'stop deploying new commits',
    examples: { 'Keep the deployed commit': 'stack pause shop' },
    guides: ['git'],
  },
  'stack resume': {
    summary: 'deploy the latest commit now, and follow new commits again',
    text: 'Deploy the latest commit, even if it has failed before, and follow the repository again. This also builds an image again that was lost with its machine.',
    examples: { 'Deploy a push at once, or continue after a pause or a rollback': 'stack resume shop --wait' },
    guides: ['git'],
  },
  'stack approve': {
    summary: 'grant the host access that a commit waits for',
    text: 'Grant the host access that a commit waits for, deploy the commit, and wait for it.',
    args: { commit: 'id of the commit, from `stack status`' },
    examples: { 'Review and approve a commit': 'stack approve shop 89e6c98d92887913cadf06b2adb97f26cde4849b' },
    guides: ['git'],
  },
  'stack disconnect': {
    summary: 'stop following the git repository',
    text: 'Stop following the git repository, and delete its credentials. The services keep running.',
    examples: { 'Deploy from files from now on': 'stack disconnect shop' },
    guides: ['git'],
  },
  'stack hand-back': {
    summary: 'undo `stack deploy --take-over`',
    text: 'Delete a stack, and start the containers of Docker Compose that it has replaced. The data stays.',
    examples: { 'Run the project with Docker Compose again': 'stack hand-back shop' },
    guides: ['take-over'],
  },
  'stack generate': {
    summary: 'print the compose file for a directory that has none',
    text: 'Print the compose file that `stack deploy` generates for this directory, with its Dockerfile. This needs no cluster. Save it to change it: a compose file of your own has precedence.',
    examples: { 'See how this directory is built and started': 'stack generate' },
    guides: ['builds'],
  },
  'stack convert': {
    summary: 'print the manifests for a compose file',
    text: 'Print the records that a compose file becomes, as manifests for `apply`, and list the keys that are ignored or refused. This needs no cluster. The output has the values of all environment variables.',
    examples: { 'Check compose.yaml of this directory': 'stack convert --stack shop' },
    guides: ['compose'],
  },
  app: {
    summary: 'install a ready-made app from a catalog',
    text: 'Install apps such as WordPress from templates. First add a catalog of templates with `app catalog add`.',
    guides: ['catalogs'],
  },
  'app search': {
    summary: 'find apps by name, description or tag',
    args: { word: 'words to search for; by default all apps are listed' },
    examples: { 'Find a wiki': 'app search wiki' },
  },
  'app show': {
    summary: 'show what an app runs and asks for',
    text: 'Show what an app runs and asks for, and whose template it is.',
    args: { name: 'name of the app, from `app search`' },
    examples: { 'Read about an app before you install it': 'app show wikijs' },
  },
  'app install': {
    summary: 'install an app as a stack, and print its URL',
    text: 'Install an app as a stack, wait for it, and print its URL. Open it at once: many apps make their first visitor the admin.',
    args: { name: 'name of the app, from `app search`' },
    examples: { 'Install WordPress at a domain': 'app install wordpress --host blog.example.org' },
  },
  'app update': {
    summary: 'update an app to the newest template',
    text: 'Show and deploy the changes of the template of an app, and keep your own changes. Run `app catalog update` first.',
    examples: { 'Show the changes': 'app update wordpress --dry-run', 'Deploy them': 'app update wordpress' },
  },
  'app catalog': { summary: 'manage the catalogs of app templates', guides: ['catalogs'] },
  'app catalog add': {
    summary: 'add a git repository with templates',
    text: "Add a public git repository with templates of apps in Dokploy's format.",
    args: { url: 'URL of the repository' },
    examples: { "Add Dokploy's templates": 'app catalog add https://github.com/Dokploy/templates' },
  },
  'app catalog list': {
    summary: 'list the catalogs, with their owners and licences',
    examples: { 'List them': 'app catalog list' },
  },
  'app catalog update': {
    summary: 'fetch the newest templates',
    text: 'Fetch the newest commit of a catalog. No app changes until you run `app update`.',
    args: { name: 'name of the catalog; by default all' },
    examples: { 'Update all catalogs': 'app catalog update' },
  },
  'app catalog delete': {
    summary: 'delete a catalog; its apps keep running',
    args: { name: 'name of the catalog, from `app catalog list`' },
    examples: { 'Delete one': 'app catalog delete templates' },
  },
};
