// Help of the commands for manifests and records, and of those about the command line itself.
import type { CommandTexts } from './text.ts';

const id = 'id of the record; none for `cluster` and `oidc`';

export const recordTexts: CommandTexts = {
  explain: {
    summary: 'show how to set health checks, limits, cron jobs, SSO',
    text: 'Show how to do a task that has no command, because it is a setting of a compose file or a manifest. For a kind of record, show its fields with their types and defaults. This needs no cluster.',
    args: { topic: 'a topic, or KIND[.FIELD…]; by default all are listed' },
    examples: {
      'List the topics and kinds': 'explain',
      'See how to add a health check': 'explain health-check',
      'List the fields of a part of a service': 'explain service.backup',
    },
  },
  get: {
    summary: 'list services, instances, nodes or other records',
    text: 'Print records as a table, or as JSON or YAML that `apply` accepts. An instance is one running replica of a service, usually a container.',
    examples: {
      'List all services': 'get services',
      'List the containers of a service, with their nodes': 'get instances shop-web',
      'List those of a stack': 'get instances shop',
      'Print all settings of a service': 'get service shop-web -o yaml',
      'Watch the instances during an update': 'get instances shop-web --watch',
    },
  },
  describe: {
    summary: 'show records with their status and events',
    text: 'Print records with their status, events and related records.',
    examples: { 'Show everything about a service': 'describe service shop-web' },
  },
  apply: {
    summary: 'create or update records from manifests',
    text: 'Create or update records from YAML or JSON files. All documents are checked before the first is written. `explain manifest` shows an example. For a compose file, use `stack deploy`.\nWith KIND, write exactly one record, by default from stdin. This is for scripts and repairs.',
    args: {
      kind: 'kind of the only record, which its document may then omit',
      id: 'id of that record; by default the one in the document',
    },
    examples: {
      'Deploy a service, and wait until it is ready': 'apply -f hello.yaml --wait',
      'Apply a directory': 'apply -f manifests/',
      'Preview a change, and what the controller would then do': 'apply -f hello.yaml --diff',
      'Write a record unless it has changed since you read it': 'apply service hello -f hello.json --expect 1042',
    },
    guides: ['deploy'],
  },
  edit: {
    summary: 'edit a record, or the settings of the cluster',
    text: 'Edit a record in $EDITOR. For a service of a stack, the next deployment of its files undoes the change: use `stack edit` instead.',
    args: { id },
    examples: {
      'Change the settings of the cluster': 'edit cluster',
      'Change the roles of a node': 'edit node node-2',
    },
  },
  delete: {
    summary: 'delete a service or other records',
    text: 'Delete records. A deleted service stops, and the data in its volumes stays. Stacks, volumes, secrets and nodes have their own `delete` commands: unlike `node delete`, `delete node` revokes no certificate.',
    args: { ids: 'ids of the records' },
    examples: { 'Delete a service, and wait until it has stopped': 'delete service hello --wait' },
  },
  'user completion': {
    summary: 'print the script for Tab completion in a shell',
    text: 'Print the script that completes commands, options and names in a shell. The .deb and the .rpm install it.',
    args: { shell: 'the shell' },
    examples: {
      'Turn it on in fish': 'user completion fish > ~/.config/fish/conf.d/photoncloud-ctl.fish',
      'Print it for bash': 'user completion bash',
    },
  },
};
