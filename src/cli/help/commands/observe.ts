// Help of the commands that show the state of a cluster and the causes of problems.
import type { CommandTexts } from './text.ts';
import { activityKinds, cancellableKinds } from '#model/activities/activity.ts';

const channel = { name: 'name of the channel' };
const kindText = (kinds: readonly string[]): string =>
  `${kinds.join(', ')}; or an id from \`activity list\`. A restore of a backup is a move`;
const activity = {
  kind: kindText(activityKinds),
  name: 'the service, server, stack or node; for a move also a volume, or SERVICE/SLOT',
};

export const observeTexts: CommandTexts = {
  status: {
    summary: 'show the nodes, services and problems of the cluster',
    text: 'Show the nodes, services and problems of the cluster. `status STACK` runs `stack status STACK`.',
    examples: { 'See whether all is well': 'status' },
    guides: ['troubleshooting'],
  },
  why: {
    summary: 'find out why a stack, a service or a node does not work',
    text: 'Show the desired and the actual state of a stack, a service, an instance, a node or a run of a job, what blocks it, and what to do.',
    args: { subject: 'SERVICE, STACK, instance/ID, node/ID or job-run/JOB/RUN' },
    examples: { 'Find out why a service does not start': 'why shop-web', 'Examine a node': 'why node/node-2' },
    guides: ['troubleshooting'],
  },
  activity: {
    summary: 'list, follow and cancel long work, such as moves',
    text: 'An activity is long work that the controller carries out, such as a move of data, a restore, a drain, a reboot, a database upgrade or a backup that you have requested. It continues if you interrupt its command.',
    guides: ['events'],
  },
  'activity list': {
    summary: 'list the activities that are under way, or of the last day',
    text: 'List the activities that are under way, and those that ended within the last day. With a kind, it lists all that the cluster still knows.',
    args: activity,
    examples: { 'See what the cluster is doing': 'activity list', 'See moves and restores': 'activity list move' },
  },
  'activity follow': {
    summary: 'show the progress of an activity until it ends',
    text: 'Show the progress of the newest activity that matches, until it ends; for a stack, that of each service. The exit code is 0 only if it has succeeded.',
    args: activity,
    examples: {
      'Follow the move of a volume': 'activity follow move shop_data',
      'Follow the backup of a stack': 'activity follow stack-backup shop',
      'Show the result after your machine has rebooted': 'activity follow os-update',
    },
  },
  'activity cancel': {
    summary: 'cancel an activity, or acknowledge its failure',
    text: 'Cancel a move, a restore, a rebalance, a reboot, an update of the operating system, a database change or a takeover. If it has failed, acknowledge that, so that it is no longer a problem.',
    args: { ...activity, kind: kindText(cancellableKinds) },
    examples: {
      'Cancel the move of a volume': 'activity cancel move shop_data',
      'Cancel the upgrade of a database server': 'activity cancel database-change main',
      'Stop a rolling reboot': 'activity cancel reboot',
    },
  },
  logs: {
    summary: 'print and search the logs of services, stacks and jobs',
    text: 'Print the logs of all replicas of a service or a stack, on all nodes, merged by time. For a node, it prints the logs of PhotonCloud itself.\nThe cluster also saves the output of each run of a job, and of each build from git: see --run and --build.',
    args: { subject: 'SERVICE, STACK, INSTANCE, stack/NAME, job-run/JOB/RUN or node/ID' },
    examples: {
      'Follow the logs': 'logs shop-web -f --tail 20',
      'Search the last hour of a stack': 'logs shop --since 1h --grep error',
      'See the last output of replaced instances': 'logs shop-web --previous --tail 50',
      'Print the output of the newest run of a job': 'logs --run shop-report',
      'Print the log of the last build from git': 'logs --stack shop --build',
    },
    guides: ['logs'],
  },
  top: {
    summary: 'show CPU, memory, network and disk usage',
    text: 'Show the CPU, memory, network and disk usage of services, nodes or instances, the busiest first, or the requests of routes.',
    examples: {
      'Watch the services': 'top --watch',
      'Show the averages of each node for a day': 'top nodes --since 24h',
    },
    guides: ['usage'],
  },
  problems: {
    summary: 'list what is wrong now, or was wrong earlier',
    text: 'List the problems of the cluster. The exit code is 1 if one is critical.',
    examples: { 'List the current problems': 'problems', 'See what went wrong last night': 'problems --since 12h' },
    guides: ['troubleshooting'],
  },
  events: {
    summary: 'list what has happened: deployments, crashes, reboots',
    text: 'Print events, the newest last: those of the last hours, or of a time range within 30 days.',
    examples: {
      'See what happened last night': 'events --since 12h --notable',
      'Follow one stack': 'events --for stack/shop -f',
    },
    guides: ['events'],
  },
  doctor: {
    summary: 'check certificates, the store, machines and network',
    text: 'Run checks, and print what to do for each that fails. The exit code is then 1. On a node, run it as root.',
    examples: {
      'Check the cluster and this machine': 'doctor',
      'See what would not survive the loss of a machine': 'doctor availability',
      'Fetch each route, and test the network between the nodes': 'doctor ingress network',
    },
    guides: ['troubleshooting'],
  },
  'cluster alert': {
    summary: 'send alerts to Slack, ntfy, e-mail or a webhook',
    text: 'Get a notification for each warning and critical problem that `problems` lists, such as a crashing service, a lost node or a failed backup.',
    guides: ['alerts'],
  },
  'cluster alert add': {
    summary: 'add or replace a channel for alerts',
    text: 'Add or replace a channel. Its URL comes from a prompt or from stdin: that of a webhook or an ntfy topic, or smtp://USER:PASSWORD@HOST for e-mail. With --format heartbeat, the URL gets a request every minute instead, so that an outside monitor alerts you if the cluster is down.',
    args: { name: 'a name of your choice' },
    examples: {
      'Send alerts to Slack; the command asks for the URL of the webhook': 'cluster alert add ops --format slack',
      'Send them to a webhook as JSON': 'echo https://hooks.example.org/alerts | cluster alert add hook',
      'Send them by e-mail': 'cluster alert add mail --format email --from cluster@example.org --to ops@example.org',
      'Send a heartbeat to a monitor outside the cluster': 'cluster alert add monitor --format heartbeat',
    },
  },
  'cluster alert list': {
    summary: 'list the channels, without their URLs',
    examples: { 'List them': 'cluster alert list' },
  },
  'cluster alert test': {
    summary: 'send a test alert',
    args: channel,
    examples: { 'Check that alerts arrive': 'cluster alert test ops' },
  },
  'cluster alert delete': {
    summary: 'delete a channel and its URL',
    args: channel,
    examples: { 'Delete a channel': 'cluster alert delete ops' },
  },
  'cluster log-forwarding': { summary: 'send all logs to Loki or VictoriaLogs', guides: ['logs'] },
  'cluster log-forwarding enable': {
    summary: 'set or replace the receiver of the logs',
    text: 'Set or replace the receiver of all logs, after it has accepted a test line.',
    args: { url: "URL of Loki's push API at the receiver" },
    examples: {
      'Send the logs to Loki':
        'cluster log-forwarding enable https://logs.example.org/loki/api/v1/push --login cluster',
    },
  },
  'cluster log-forwarding status': {
    summary: 'show the receiver, and whether the logs arrive',
    text: 'Show the receiver, and the nodes whose lines are missing or late. The exit code is 1 if there are any.',
    examples: { 'Check the forwarding': 'cluster log-forwarding status' },
  },
  'cluster log-forwarding disable': {
    summary: "stop sending logs, and delete the receiver's login",
    examples: { 'Keep logs only on the nodes': 'cluster log-forwarding disable' },
  },
};
